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

// A join buffer adds rows and changes none. So its open layer needs no entries: each row is encoded when it is put, while
// its value is in the processor's cache, and Seal copies them block by block. The layer stays in the order of Put
// (layer_order.go). A call that needs entries, such as Delete, turns the rows into entries until the next Seal.

// A journal is the open layer of a store with duplicates. It has rows only while the store has no dirty entries.
type journal struct {
	rows      journalRows // a row's position is its number less that of the first
	values    slab.Slice  // of each row
	fresh     []bool      // of each row: it did not exist before
	earliest  int64       // time of a row; undefined without rows
	unshelved int64       // memory of the values that the shelf does not have
	kept      int         // capacity of values at the last reset
}

func (s *core) newJournal() journal { return journal{values: s.values.slab.Make(0)} }

func (j *journal) len() int { return j.values.Len() }

// bytes returns the memory of the open layer, and what earlier layers have left beyond that.
func (j *journal) bytes() (open, spare int64) {
	room := j.values.Cap()
	if room == 0 {
		return int64(j.rows.held), 0
	}
	perRow, rows := placeBytes+j.values.Bytes()/int64(room), j.len()
	if room > j.kept {
		rows = room
	}
	return int64(rows)*perRow + int64(j.rows.held) + j.unshelved, int64(room-rows) * perRow
}

// reset removes all rows. It keeps the memory of their lists, unless they have used little of it.
func (j *journal) reset() {
	j.rows.reset()
	if j.len() < j.values.Cap()/16 {
		*j = journal{values: j.values.UpTo(0).Clone(0)}
	}
	j.values.Delete(0, j.len())
	j.fresh, j.unshelved, j.kept = j.fresh[:0], 0, j.values.Cap()
}

// freeSpare frees what earlier layers have left.
func (j *journal) freeSpare() {
	if _, spare := j.bytes(); spare > 0 {
		j.rows.recs, j.fresh = append([]journalRec(nil), j.rows.recs...), append([]bool(nil), j.fresh...)
		j.values, j.kept = j.values.Clone(0), 0
	}
}

// appendRow adds the row with the next number to journal and shelf. It returns false, and adds nothing, if the row needs an
// entry: others have one, or v cannot be encoded, which Seal reports.
func (s *core) appendRow(layout keyenc.Window, key []byte, time int64, v slab.Ref, timestamp int64) bool {
	if len(s.dirty) > 0 || s.fold != nil {
		return false
	}
	j, number := &s.journal, s.clock.now.seq
	data := layout.Append(j.rows.room(), key, time, number)
	klen := len(data)
	data, err := s.values.append(binary.BigEndian.AppendUint64(data, uint64(timestamp)), v)
	if err != nil || len(data) > math.MaxInt32 {
		return false
	}
	fresh := s.shelveNew(key, &heldRow{time: time, rest: int64(number), timestamp: timestamp, vlen: s.valueBytes(v)}, v)
	if j.len() == 0 || time < j.earliest {
		j.earliest = time
	}
	j.rows.add(data, klen)
	j.fresh = append(j.fresh, fresh)
	j.values.Append(v)
	if invariant.Enabled {
		s.frozen[string(data[:klen])] = slices.Clone(data[klen+stampLen:])
	}
	return true
}

// shelveNew puts a row of the journal on the shelf. It reports whether the row certainly did not exist.
func (s *core) shelveNew(key []byte, r *heldRow, v slab.Ref) (fresh bool) {
	h := s.shelf
	hash, p := s.spotOf(key, r.time, r.rest)
	if p.known {
		h.set(p, hash, key, r, v, s.clock.floor, s.shelfLimit)
	} else {
		s.journal.unshelved += int64(r.vlen)
	}
	return h.isFresh(p, r.time)
}

// readJournal completes r if the journal has its row, which is in keyBuf.
func (s *core) readJournal(r *heldRow) bool {
	j, at := &s.journal, uint32(r.rest)-s.clock.sealed.seq
	if int64(at) >= int64(j.len()) || !bytes.Equal(j.rows.key(int(at)), s.keyBuf) {
		return false
	}
	s.values.slab.Copy(r.value(), j.values.At(int(at)))
	r.timestamp, r.vlen = j.rows.stamp(int(at)), s.valueBytes(r.value())
	return true
}

// sealJournal returns the layer of the journal's rows that have not expired.
func (s *core) sealJournal(ticked bool) (*Layer, error) {
	j := &s.journal
	if invariant.Enabled {
		if err := s.checkJournal(); err != nil {
			return nil, err
		}
	}
	if j.earliest <= s.clock.floor {
		return s.sealUnexpired(ticked), nil
	}
	l := s.newLayer(j.len(), nil, ticked)
	j.rows.appendAllTo(&l.records)
	l.fresh = append(l.fresh, j.fresh...)
	l.sorted = new(sortedLayer)
	return l, nil
}

// checkJournal compares each value with its encoding at the Put.
func (s *core) checkJournal() error {
	j := &s.journal
	invariant.Check(s.clock.now.seq-s.clock.sealed.seq == uint32(j.len()), "store %s: rows and numbers are not in step", s.name)
	for i := range j.len() {
		if now, err := s.values.append(nil, j.values.At(i)); err == nil {
			if err := s.checkFrozen(j.rows.key(i), now); err != nil {
				return err
			}
		}
	}
	return nil
}

// sealUnexpired is sealJournal where some rows have expired.
func (s *core) sealUnexpired(ticked bool) *Layer {
	j, live, size := &s.journal, 0, marksBytes
	for i, r := range j.rows.recs {
		if !s.clock.gone(j.rows.key(i), s.clock.floor) {
			live, size = live+1, size+r.size()
		}
	}
	l := s.newLayer(live, make([]byte, 0, size), ticked)
	for i, fresh := range j.fresh {
		if !s.clock.gone(j.rows.key(i), s.clock.floor) {
			j.rows.appendTo(&l.records, i)
			l.fresh = append(l.fresh, fresh)
		}
	}
	l.sorted = new(sortedLayer)
	return l
}

// spillJournal turns the journal's rows into dirty entries.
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
	s.indexLoose() // no shelf row leads to them
	j.rows.reset()
	s.journal, s.order = s.newJournal(), dirtyOrder{}
}
