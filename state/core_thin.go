// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"
)

// A store keeps its rows longer than lookups reach back: those of a join about twice as long. A join buffer gives their
// room to new rows of their key. A full shelf drops them all, and then the keys whose newest rows are the oldest.

// A demand tells which rows the lookups have passed. Its answer is later than [evictions.stale], and more often wrong. That
// costs a scan only for a key that had such rows, not for every new key.
type demand struct {
	front int64 // highest time from which a lookup has read; never if there was none
	// behind is the most by which a lookup began before front, in ms: since the last rotation, and between the last two.
	behind   [2]uint64
	released int64 // as of the last Seal: later rows wait for Release, which reads them
}

// note notes a lookup of the rows from lo on.
func (d *demand) note(lo int64) {
	d.front = max(d.front, lo)
	d.behind[0] = max(d.behind[0], uint64(d.front-lo))
}

// turn is called at a rotation.
func (d *demand) turn() { d.behind = [2]uint64{0, d.behind[0]} }

// passed returns the time up to which rows are not read any more, unless records come later than they have.
func (d *demand) passed() int64 {
	if d.front == never {
		return never
	}
	return d.front - int64(max(d.behind[0], d.behind[1])) - 1
}

// spareUpTo returns the time up to which a key's rows may give their room to a row of the journal at time.
func (s *core[V]) spareUpTo(time int64) int64 {
	h := s.shelf
	passed := min(h.demand.passed(), time-1)
	h.hidden = h.hidden || passed > s.clock.floor
	return max(passed, s.clock.floor)
}

// thin is called after a rotation, and leaves the old generation about half of limit.
func (h *shelf[V]) thin(limit int64) {
	most, passed := limit/8*5, min(h.demand.passed(), h.demand.released)
	if h.oldMemory() <= most {
		return
	}
	h.hidden = true
	for i := range uint32(h.old.n) {
		h.oldBytes -= h.old.at(i).cell.Value.shed(passed)
	}
	for size := h.oldMemory(); size > most; size = h.oldMemory() {
		h.evictOldest(size-limit/2, size)
	}
}

// shed drops the rows up to floor with their room, and returns the bytes that it has freed.
func (g *held[V]) shed(floor int64) int64 {
	was := g.bytes
	if g.drop(floor, 0) > 0 && 2*cap(g.rows) > 3*len(g.rows) {
		g.rows = append([]heldRow[V](nil), g.rows...)
		g.bytes = rowBytes(g.rows)
	}
	return was - g.bytes
}

// evictOldest evicts about part in whole of the old generation's keys, and at least one.
func (h *shelf[V]) evictOldest(part, whole int64) {
	byAge := func(a, b *entry[held[V]]) int {
		return cmp.Or(cmp.Compare(a.cell.Value.newest(), b.cell.Value.newest()), cmp.Compare(a.cell.index, b.cell.index))
	}
	all, sample := h.old, make([]*entry[held[V]], 64)
	for i := range sample {
		sample[i] = all.at(uint32(i * all.n / len(sample)))
	}
	slices.SortFunc(sample, byAge)
	last := sample[int64(len(sample)-1)*part/whole]
	h.old, h.oldBytes = newGeneration[held[V]](), 0
	for i := range uint32(all.n) {
		if e := all.at(i); byAge(e, last) > 0 {
			h.oldBytes += moveKey(h.old, e, all.key(e)).bytes
		}
	}
	h.evict(all)
}
