// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// The changes of a store since the last [Core.Seal] are its open buffer. Usually they are entries in the store's cache,
// which Seal encodes. A join store only adds rows, so it needs no such entries. It encodes each row into a journal when
// the row is put, while its value is still in the CPU cache. Seal then copies the rows block by block, in insertion
// order (buffer_order.go).
//
// A call that does need cache entries, such as Delete, converts the journal's rows to entries. The store then uses
// entries until the next Seal.

// A journal is the open buffer of a join store: a window store with duplicates. It is empty while entries are in use.
type journal struct {
	rows     journalRows // a row's position is its sequence number minus that of the first row
	values   slab.Slice  // of each row
	fresh    []bool      // for each row, whether it certainly did not exist before
	earliest int64       // earliest time of a row; undefined without rows
	uncached int64       // memory of the values that the store's key cache (keycache.go) does not hold
	kept     int         // capacity of values at the last reset
}

func (s *core) newJournal() journal { return journal{values: s.values.slab.Make(0)} }

func (j *journal) len() int { return j.values.Len() }

// bytes returns the memory of the journal's rows, and the spare capacity left from earlier commits.
func (j *journal) bytes() (open, spare int64) {
	capacity := j.values.Cap()
	if capacity == 0 {
		return int64(j.rows.held), 0
	}
	perRow, rows := placeBytes+j.values.Bytes()/int64(capacity), j.len()
	if capacity > j.kept {
		rows = capacity
	}
	return int64(rows)*perRow + int64(j.rows.held) + j.uncached, int64(capacity-rows) * perRow
}

// reset removes all rows. It keeps the capacity of the slices, unless little of it was used.
func (j *journal) reset() {
	j.rows.reset()
	if j.len() < j.values.Cap()/16 {
		*j = journal{values: j.values.UpTo(0).Clone(0)}
	}
	j.values.Delete(0, j.len())
	j.fresh, j.uncached, j.kept = j.fresh[:0], 0, j.values.Cap()
}

// freeSpare frees the spare capacity.
func (j *journal) freeSpare() {
	if _, spare := j.bytes(); spare > 0 {
		j.rows.recs, j.fresh = append([]journalRec(nil), j.rows.recs...), append([]bool(nil), j.fresh...)
		j.values, j.kept = j.values.Clone(0), 0
	}
}

// appendRow adds a row with the next sequence number to the journal and the key cache. It returns false and adds
// nothing if the row needs a cache entry instead. That is the case if other rows already have entries, or if v cannot
// be encoded. Seal later reports the encoding error.
func (s *core) appendRow(layout keyenc.Window, key []byte, time int64, v slab.Ref, timestamp int64) bool {
	if len(s.dirty) > 0 || s.fold != nil {
		return false
	}
	j, number := &s.journal, s.clock.now.seq
	data := layout.Append(j.rows.available(), key, time, number)
	klen := len(data)
	data, err := s.values.append(binary.BigEndian.AppendUint64(data, uint64(timestamp)), v)
	if err != nil || len(data) > math.MaxInt32 {
		return false
	}
	fresh := s.cacheNewRow(key, &cachedRow{time: time, rest: int64(number), timestamp: timestamp, vlen: s.valueBytes(v)}, v)
	if j.len() == 0 || time < j.earliest {
		j.earliest = time
	}
	j.rows.add(data, klen)
	j.fresh = append(j.fresh, fresh)
	j.values.Append(v)
	if invariant.Enabled {
		s.encodings[string(data[:klen])] = slices.Clone(data[klen+stampLen:])
	}
	return true
}

// cacheNewRow adds a row of the journal to the key cache. It reports whether the row certainly did not exist.
func (s *core) cacheNewRow(key []byte, r *cachedRow, v slab.Ref) (fresh bool) {
	h := s.keyCache
	hash, p := s.positionOf(key, r.time, r.rest)
	if p.known {
		h.set(p, hash, key, r, v, s.clock.floor, s.keyCacheLimit)
	} else {
		s.journal.uncached += int64(r.vlen)
	}
	return h.isFresh(p, r.time)
}

// readJournal fills in r and returns true, if the journal has the row whose key is in s.keyBuf.
func (s *core) readJournal(r *cachedRow) bool {
	j, at := &s.journal, uint32(r.rest)-s.clock.sealed.seq
	if int64(at) >= int64(j.len()) || !bytes.Equal(j.rows.key(int(at)), s.keyBuf) {
		return false
	}
	s.values.slab.Copy(r.value(), j.values.At(int(at)))
	r.timestamp, r.vlen = j.rows.stamp(int(at)), s.valueBytes(r.value())
	return true
}

// sealJournal returns the write buffer of the journal's rows that have not expired.
func (s *core) sealJournal(marksChanged bool) (*WriteBuffer, error) {
	j := &s.journal
	if invariant.Enabled {
		if err := s.checkJournal(); err != nil {
			return nil, err
		}
	}
	if j.earliest <= s.clock.floor {
		return s.sealUnexpired(marksChanged), nil
	}
	l := s.newBuffer(j.len(), nil, marksChanged)
	j.rows.appendAllTo(&l.records)
	l.fresh = append(l.fresh, j.fresh...)
	l.sorted = new(sortedBuffer)
	return l, nil
}

// checkJournal checks that no value was modified after its Put, by encoding each value again.
func (s *core) checkJournal() error {
	j := &s.journal
	invariant.Check(s.clock.now.seq-s.clock.sealed.seq == uint32(j.len()), "store %s: rows and numbers are not in step", s.name)
	for i := range j.len() {
		if now, err := s.values.append(nil, j.values.At(i)); err == nil {
			if err := s.checkUnchanged(j.rows.key(i), now); err != nil {
				return err
			}
		}
	}
	return nil
}

// sealUnexpired is sealJournal for a journal in which some rows have expired.
func (s *core) sealUnexpired(marksChanged bool) *WriteBuffer {
	j, live, size := &s.journal, 0, marksBytes
	for i, r := range j.rows.recs {
		if !s.clock.expired(j.rows.key(i), s.clock.floor) {
			live, size = live+1, size+r.size()
		}
	}
	l := s.newBuffer(live, make([]byte, 0, size), marksChanged)
	for i, fresh := range j.fresh {
		if !s.clock.expired(j.rows.key(i), s.clock.floor) {
			j.rows.appendTo(&l.records, i)
			l.fresh = append(l.fresh, fresh)
		}
	}
	l.sorted = new(sortedBuffer)
	return l
}

// spillJournal turns the journal's rows into changed cache entries.
func (s *core) spillJournal() {
	j := &s.journal
	if j.len() == 0 {
		return
	}
	for i := range j.len() {
		c := s.young.addLoose(j.rows.key(i), s.valueBytes(j.values.At(i)))
		s.values.slab.Copy(c.value(), j.values.At(i))
		c.Timestamp, c.OK = j.rows.stamp(i), true
		if c.state |= cellLoaded | cellLent; j.fresh[i] {
			c.state |= cellFresh
		}
		s.markDirty(c)
	}
	s.indexLoose() // the entries must be in the hash table, because the key cache does not point to them
	j.rows.reset()
	s.journal, s.order = s.newJournal(), dirtyOrder{}
}
