// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/statestore/prefetch"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/internal/sys/keysort"
)

// A lookup in a large table waits twice for the main memory: for the slot, and then for the entry. Warm goes to these
// places for the keys of the next records in loops of their own, where the processor overlaps the waits. For the last
// place of each lookup it does not wait at all.

const (
	warmKeys    = 64       // keys that are read together
	warmEntries = 1 << 10  // a smaller table stays in the processor's cache
	warmWindows = 8 << 10  // the same for windows, whose keys cost more to compute
	warmMixed   = 32 << 10 // the same for lookups that are mixed with others: each is hashed and sought twice
	warmRows    = 2        // newest rows of a key on the shelf that most lookups read
	warmRest    = 32       // calls that are skipped after one that found no key: the store may have other keys than the records
)

// A warmth is what Warm keeps between calls.
type warmth struct {
	rest  int
	probe uint64 // hash of the last key before the rest
	sum   uint64 // of what was read, so that the compiler keeps the reads

	// found has for each row of the last call the index + 1 of the young entry that probably is its own, or 0. If the
	// lookups come in this order, they need neither hash nor slot.
	found   []uint32
	next    uint     // the first of found that no lookup has taken
	nextSet uint     // the same for writes that read nothing: a record may make one after its lookup
	hashes  []uint64 // reused by hashesOf
}

// pause skips the next calls of Warm, whose last one has found none of hashes.
func (w *warmth) pause(hashes []uint64) { w.rest, w.probe = warmRest, hashes[len(hashes)-1] }

// lookedUp ends a pause if the hints were right after all: the keys are new, or only in the base.
func (w *warmth) lookedUp(hash uint64) {
	if hash == w.probe {
		w.rest = 0
	}
}

// rowsOf tells which rows a record looks up. The zero value: one, under the record's key.
type rowsOf struct {
	more int // rows after the first
	// nth returns the key in the base of one of them, valid until its next call.
	nth func(key []byte, n int) []byte
}

func (r rowsOf) row(key []byte, n int) []byte {
	if r.nth == nil {
		return key
	}
	return r.nth(key, n)
}

// rests reports whether this call of Warm is skipped.
func (w *warmth) rests() bool {
	if w.rest == 0 {
		return false
	}
	w.rest--
	return true
}

// hashesOf returns the hashes of the rows of the first keys, valid until its next call.
func (s *core) hashesOf(keys [][]byte, rows rowsOf) []uint64 {
	hashes := s.warmth.hashes[:0]
	for _, key := range keys[:min(len(keys), warmKeys)] {
		for n := range rows.more + 1 {
			hashes = append(hashes, s.seed.Sum(rows.row(key, n)))
		}
	}
	s.warmth.hashes = hashes
	return hashes
}

// warm prepares the lookups of keys, in memory if cache and packed rows have least entries.
func (s *core) warm(l *lane, keys [][]byte, later iter.Seq[[]byte], least int) {
	if s.young.n+s.old.n+s.packed.rows.Len() >= least && len(keys) > 0 && !s.warmth.rests() {
		s.warmMemory(l, keys)
	}
	s.readAhead(l, keys, later)
}

// warmMemory reads the places of keys, and notes their entries for the lookups.
func (s *core) warmMemory(l *lane, keys [][]byte) {
	w, hashes, cached := &s.warmth, s.hashesOf(keys, l.rows), 0
	w.found, w.next, w.nextSet = slices.Grow(w.found[:0], len(hashes))[:len(hashes)], 0, 0
	for from := 0; from < len(hashes); from += warmKeys {
		cached += s.warmPlaces(hashes[from:min(from+warmKeys, len(hashes))], w.found[from:])
	}
	if cached == 0 && l.guessed == 0 { // else they are the right keys, and in the base
		w.pause(hashes)
	}
}

// warmOnly reads the places of hashes, and notes nothing.
func (s *core) warmOnly(hashes []uint64) {
	var found [warmKeys]uint32
	for some := range slices.Chunk(hashes, warmKeys) {
		s.warmPlaces(some, found[:])
	}
}

// readTogether reads the places of n rows, and from the base those that only it has. It returns how many these are. seek
// puts the key of a row into keyBuf.
func (s *core) readTogether(n int, seek func(i int)) (read int, err error) {
	var w wanted
	var hashes [warmKeys]uint64
	var found [warmKeys]uint32
	for from := 0; from < n; from += warmKeys {
		some := min(n-from, warmKeys)
		for i := range some {
			seek(from + i)
			hashes[i] = s.hash(s.keyBuf)
		}
		if s.warmPlaces(hashes[:some], found[:]) == some {
			continue
		}
		for i := range some {
			if found[i] == 0 {
				seek(from + i)
				s.want(&w)
			}
		}
	}
	return len(w.keys), s.fetch(&w)
}

// warmCold reads the places that tell whether the rows of keys would be read from the base. Of most new keys, the filter
// alone tells that.
func (s *core) warmCold(keys [][]byte, rows rowsOf) {
	hashes := s.hashesOf(keys, rows)
	if s.shelf != nil {
		s.shelf.times.Prefetch(hashes)
		return
	}
	if s.filter.complete {
		for _, hash := range hashes {
			s.filter.bits.Prefetch(hash)
		}
		hashes = slices.DeleteFunc(hashes, s.filter.bits.Lacks)
	}
	s.warmOnly(hashes)
}

// warmPlaces reads the places of hashes in the order of a lookup: both generations, the layers, the filter, the values. It
// sets found to their young entries, and returns how many of them the cache has. It removes these from hashes.
func (s *core) warmPlaces(hashes []uint64, found []uint32) (cached int) {
	var old [warmKeys]uint32
	missing := s.young.warm(&s.warmth, hashes, found)
	missing = s.old.warm(&s.warmth, missing, old[:])
	missing = warmLayers(s.uncachedLayers(), missing)
	for i := 0; s.filter.bits != nil && i < len(missing); i++ {
		s.filter.bits.Prefetch(missing[i])
	}
	for i := 0; s.warmValue != nil && i < len(hashes); i++ {
		if found[i] > 0 {
			s.warmValue(s.young.at(found[i] - 1).value())
		}
	}
	if s.packed.rows != nil {
		cached = s.packed.rows.Prefetch(missing)
	}
	return cached + len(hashes) - len(missing)
}

// warmShelf reads the places of keys on the shelf, and their newest rows.
func (s *core) warmShelf(keys [][]byte) {
	if s.shelf.young.n < warmEntries || len(keys) == 0 || s.warmth.rests() {
		return
	}
	var found, old [warmKeys]uint32
	hashes := s.hashesOf(keys, rowsOf{})
	young := s.shelf.young
	missing := young.warm(&s.warmth, hashes, found[:])
	if s.shelf.times.Prefetch(s.shelf.old.warm(&s.warmth, missing, old[:])); len(missing) == len(hashes) {
		s.warmth.pause(hashes)
		return
	}
	for _, end := range found[:len(hashes)] {
		if end > 0 {
			rows := young.at(end - 1).held().rows
			rows.UpTo(min(rows.Len()+1, rows.Cap())).From(max(rows.Len()-warmRows, 0)).Prefetch() // with the place of the next one
		}
	}
	for i := 0; s.shelf.reuseEntries && i < len(hashes); i++ {
		if found[i] > 0 {
			s.warmNewest(young.at(found[i] - 1).held())
		}
	}
}

// warmDue reads the places of keys on the shelf whose rows are soon released, and these rows.
func (s *core) warmDue(keys [][]byte) {
	h := s.shelf
	if h == nil || h.young.n+h.old.n < warmEntries {
		return
	}
	var found [2][warmKeys]uint32
	missing := h.young.warm(&s.warmth, s.hashesOf(keys, rowsOf{}), found[0][:])
	h.times.Prefetch(h.old.warm(&s.warmth, missing, found[1][:]))
	for i, g := range [...]*generation{h.young, h.old} {
		for _, end := range found[i][:min(len(keys), warmKeys)] {
			if end > 0 {
				g.at(end - 1).held().rows.Prefetch()
			}
		}
	}
}

// warmEnded is warmDue once more, for a part of a long list of rows: they have left the processor's cache since.
func (s *core) warmEnded(rows []waitingRow) {
	if len(rows) < warmKeys {
		return
	}
	var keys [warmKeys][]byte
	for i, r := range rows {
		keys[i] = r.key
	}
	s.warmDue(keys[:])
}

// warmNewest asks for the entry of a key's newest session, which the next record replaces.
func (s *core) warmNewest(g *held) {
	if g.rows.Len() == 0 {
		return
	}
	if cell := g.rows.at(g.rows.Len() - 1).cell; cell > 0 && int(cell) <= s.young.n {
		s.young.prefetch(cell - 1)
	}
}

// warmDirty reads entries of the young generation, and asks for their keys.
func (s *core) warmDirty(indexes []uint32) {
	for _, index := range indexes {
		s.warmth.sum += uint64(s.young.at(index).klen)
	}
	for i := 0; s.young.hasLongKeys() && i < len(indexes); i++ {
		s.young.warmKey(s.young.at(indexes[i]))
	}
}

// warmOutside asks for the keys and values that lie outside of their entries.
func (s *core) warmOutside(items []keysort.Item) {
	for _, it := range items {
		e := s.young.at(it.Index)
		s.young.warmKey(e)
		if s.warmValue != nil {
			s.warmValue(e.value())
		}
	}
}

// warm reads the slots and entries of hashes. It sets found to the index + 1 of each entry or to 0, and returns the hashes
// that have none, in the place of the given ones.
func (g *generation) warm(w *warmth, hashes []uint64, found []uint32) (missing []uint64) {
	found = found[:len(hashes)]
	if g.n == 0 {
		clear(found)
		return hashes
	}
	slots, sum := g.slots, uint64(0)
	mask := uint64(len(slots) - 1)
	for _, hash := range hashes {
		sum += slots[hash&mask]
	}
	w.sum += sum
	missing = hashes[:0]
	for n, hash := range hashes {
		i := hash & mask
		for slots[i] != 0 && slots[i]>>32 != hash>>32 {
			i = (i + 1) & mask
		}
		if found[n] = uint32(slots[i]); found[n] <= g.first {
			found[n], missing = 0, append(missing, hash)
		}
	}
	for _, end := range found {
		if end > 0 {
			g.prefetch(end - 1)
		}
	}
	for i := 0; g.hasLongKeys() && i < len(found); i++ {
		if found[i] > 0 {
			g.warmKey(g.at(found[i] - 1))
		}
	}
	return missing
}

func (g *generation) prefetch(i uint32) { g.of.whole.Prefetch(slab.RefTo(g.at(i))) }

func (g *generation) hasLongKeys() bool { return len(g.keys.chunks) > 0 }

// warmKey asks for the entry's key, if it lies outside.
func (g *generation) warmKey(e *entry) {
	if e.klen > shortKey {
		prefetch.Text(g.key(e))
	}
}
