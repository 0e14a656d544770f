// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/invariant"
	"github.com/millrace/millrace/state/internal/keyenc"
	"github.com/millrace/millrace/state/internal/prefetch"
)

// A join buffer adds rows and changes none. So its open layer needs no entries: each row is encoded when it is put, while
// its value is in the processor's cache, and Seal copies all of them in one piece. The layer stays in the order of Put
// (layer_order.go). A call that needs entries, such as Delete, turns the rows into entries until the next Seal.

// A journal is the open layer of a store with duplicates. It has rows only while the store has no dirty entries.
type journal[V any] struct {
	rows      Layer // only recs, data and fresh; a row's position is its number less that of the first
	values    []V   // of each row
	earliest  int64 // time of a row; undefined without rows
	unshelved int64 // memory of the values that the shelf does not have
	kept      int64 // capacity at the last reset
}

const (
	journalAhead = 512     // bytes behind the last row that are on their way to the processor's cache
	journalRoom  = 4 << 10 // bytes behind it that are free before a Put
)

func (j *journal[V]) len() int { return len(j.values) }

// size returns the memory of so many rows with so much data.
func (j *journal[V]) size(rows, data int) int64 {
	return int64(rows)*(placeBytes+int64(unsafe.Sizeof(j.values[0]))) + int64(data)
}

func (j *journal[V]) used() int64     { return j.size(j.len(), len(j.rows.data)) }
func (j *journal[V]) capacity() int64 { return j.size(cap(j.values), cap(j.rows.data)) }

// bytes returns the memory of the open layer, and what earlier layers have left beyond that.
func (j *journal[V]) bytes() (open, spare int64) {
	if j.capacity() > j.kept {
		return j.capacity() + j.unshelved, 0
	}
	return j.used() + j.unshelved, j.capacity() - j.used()
}

// reset removes all rows. It keeps their memory, unless they have used little of it.
func (j *journal[V]) reset() {
	if j.used() < j.capacity()/16 {
		*j = journal[V]{}
	}
	clear(j.values)
	l := &j.rows
	l.recs, l.data, l.fresh, j.values = l.recs[:0], l.data[:0], l.fresh[:0], j.values[:0]
	j.unshelved, j.kept = 0, j.capacity()
}

// freeSpare frees what earlier layers have left.
func (j *journal[V]) freeSpare() {
	if _, spare := j.bytes(); spare > 0 {
		l := &j.rows
		l.recs, l.data, l.fresh = append([]layerRec(nil), l.recs...), append([]byte(nil), l.data...), append([]bool(nil), l.fresh...)
		j.values, j.kept = append([]V(nil), j.values...), 0
	}
}

// appendRow adds the row with the next number to journal and shelf. It returns false, and adds nothing, if the row needs an
// entry: others have one, or v cannot be encoded, which Seal reports.
func (s *core[V]) appendRow(layout keyenc.Window, key []byte, time int64, v V, timestamp int64) bool {
	if len(s.dirty) > 0 || s.fold != nil {
		return false
	}
	j, l, number := &s.journal, &s.journal.rows, s.clock.now.seq
	l.data = room(l.data, journalRoom)
	data := layout.Append(l.data, key, time, number)
	r := layerRec{off: len(l.data), klen: uint32(len(data) - len(l.data))}
	data, err := s.values.Append(binary.BigEndian.AppendUint64(data, uint64(timestamp)), v)
	size := len(data) - r.off - int(r.klen) - stampLen
	if err != nil || size > math.MaxInt32 {
		return false
	}
	r.vlen = int32(size)
	var row heldRow[V] // see assign
	row.time, row.rest, row.timestamp, row.value, row.vlen = time, int64(number), timestamp, v, s.valueBytes(v)
	fresh := s.shelveNew(key, &row)
	if j.len() == 0 || time < j.earliest {
		j.earliest = time
	}
	l.data, l.recs, l.fresh, j.values = data, append(l.recs, r), append(l.fresh, fresh), append(j.values, v)
	if next := len(data) + journalAhead; next+r.size() <= cap(data) {
		prefetch.Text(data[next : next+r.size()])
	}
	if invariant.Enabled {
		s.frozen[string(l.key(j.len()-1))] = slices.Clone(l.value(j.len() - 1))
	}
	return true
}

// shelveNew puts a row of the journal on the shelf, unless it skips that. It reports whether the row certainly did not exist.
func (s *core[V]) shelveNew(key []byte, r *heldRow[V]) (fresh bool) {
	h := s.shelf
	hash, p := s.spotOf(key, r.time, r.rest)
	if skipped := h.skip(p, hash, r.time, r.rest); p.known && !skipped {
		h.set(p, hash, key, r, s.clock.floor, s.shelfLimit)
	} else {
		s.journal.unshelved += int64(r.vlen)
	}
	return h.isFresh(p, r.time)
}

// readJournal completes r if the journal has its row, which is in keyBuf.
func (s *core[V]) readJournal(r *heldRow[V]) bool {
	j, at := &s.journal, uint32(r.rest)-s.clock.sealed.seq
	if int64(at) >= int64(j.len()) || !bytes.Equal(j.rows.key(int(at)), s.keyBuf) {
		return false
	}
	r.value, r.timestamp, r.vlen = j.values[at], j.rows.stamp(int(at)), s.valueBytes(j.values[at])
	return true
}

// sealJournal returns the layer of the journal's rows that have not expired.
func (s *core[V]) sealJournal(ticked bool) (*Layer, error) {
	j, rows := &s.journal, &s.journal.rows
	if invariant.Enabled {
		if err := s.checkJournal(); err != nil {
			return nil, err
		}
	}
	if j.earliest <= s.clock.floor {
		return s.sealUnexpired(ticked), nil
	}
	l := s.newLayer(j.len(), rows.data, ticked)
	l.data = slices.Clone(l.data) // unlike make, this does not clear the memory first
	l.recs, l.fresh = append(l.recs, rows.recs...), append(l.fresh, rows.fresh...)
	l.sorted, l.numbers.inStep = new(sortedLayer), true
	return l, nil
}

// checkJournal compares each value with its encoding at the Put.
func (s *core[V]) checkJournal() error {
	j := &s.journal
	invariant.Check(s.clock.now.seq-s.clock.sealed.seq == uint32(j.len()), "store %s: rows and numbers are not in step", s.name)
	for i, v := range j.values {
		if now, err := s.values.Append(nil, v); err == nil {
			if err := s.checkFrozen(j.rows.key(i), now); err != nil {
				return err
			}
		}
	}
	return nil
}

// sealUnexpired is sealJournal where some rows have expired.
func (s *core[V]) sealUnexpired(ticked bool) *Layer {
	rows, size := &s.journal.rows, marksBytes
	var live []int
	for i := range rows.recs {
		if !s.clock.gone(rows.key(i), s.clock.floor) {
			live, size = append(live, i), size+rows.recs[i].size()
		}
	}
	l := s.newLayer(len(live), make([]byte, 0, size), ticked)
	for _, i := range live {
		l.add(rows, i)
		l.fresh = append(l.fresh, rows.fresh[i])
	}
	l.sorted = new(sortedLayer)
	return l
}

// spillJournal turns the journal's rows into dirty entries.
func (s *core[V]) spillJournal() {
	j := &s.journal
	if j.len() == 0 {
		return
	}
	for i, v := range j.values {
		e := s.young.addLoose(j.rows.key(i), s.valueBytes(v))
		c := &e.cell
		c.Value, c.Timestamp, c.OK = v, j.rows.stamp(i), true
		if c.state |= cellLoaded | cellLent; j.rows.fresh[i] {
			c.state |= cellFresh
		}
		s.markDirty(c)
	}
	s.indexLoose() // no shelf row leads to them
	s.journal, s.order = journal[V]{}, dirtyOrder{}
}
