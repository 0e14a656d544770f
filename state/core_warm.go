// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/millrace/millrace/internal/keysort"
	"github.com/millrace/millrace/state/internal/keyenc"
	"github.com/millrace/millrace/state/internal/prefetch"
)

// A lookup in a large table waits twice for the main memory: for the slot, and then for the entry. Warm goes to these
// places for the keys of the next records in loops of their own, where the processor overlaps the waits. For the last
// place of each lookup it does not wait at all.

const (
	warmKeys    = 64       // keys that are read together
	warmEntries = 1 << 10  // a smaller table stays in the processor's cache
	warmWindows = 32 << 10 // the same for windows, whose keys cost more to compute
	warmRest    = 32       // calls that are skipped after one that found no key: the store may have other keys than the records
)

// A warmth is what Warm keeps between calls.
type warmth struct {
	rest int
	sum  uint64 // of what was read, so that the compiler keeps the reads
}

// Warm is a hint that the keys with these encodings are looked up soon. It changes no result.
func (s *KeyValueStore[K, V]) Warm(keys [][]byte) {
	s.c.warm(keys, warmEntries, func(key []byte) []byte { return key })
}

// Warm is a hint that rows of the keys with these encodings are looked up soon, in the window that was used last. It
// changes no result.
func (s *WindowStore[K, V]) Warm(keys [][]byte) {
	if s.c.shelf != nil {
		s.c.warmShelf(keys)
		return
	}
	s.c.warm(keys, warmWindows, func(key []byte) []byte {
		s.c.keyBuf = s.layout.Tail(append(s.layout.Head(s.c.keyBuf[:0], s.lastStart), key...), s.lastStart, 0)
		return s.c.keyBuf
	})
}

// Warm is a hint that sessions of the keys with these encodings are looked up soon. It changes no result.
func (s *SessionStore[K, V]) Warm(keys [][]byte) { s.c.warmShelf(keys) }

// hashes returns the hashes of the first keys in dst, or none while the store rests.
func (w *warmth) hashes(dst *[warmKeys]uint64, keys [][]byte, hash func([]byte) uint64) []uint64 {
	if w.rest > 0 {
		w.rest--
		return nil
	}
	hashes := dst[:min(len(keys), warmKeys)]
	for i := range hashes {
		hashes[i] = hash(keys[i])
	}
	return hashes
}

// warm prepares the lookups of keys, in memory if the cache has least entries. row returns the key in the base for one of them.
func (s *core[V]) warm(keys [][]byte, least int, row func([]byte) []byte) {
	keys = keys[:min(len(keys), warmKeys)]
	if s.young.n+s.old.n >= least {
		s.warmMemory(keys, func(key []byte) uint64 { return s.hash(row(key)) })
	}
	s.readAhead(keys, func(key []byte) (uint64, []byte, bool) {
		key = row(key)
		hash := s.hash(key)
		return hash, key, !s.young.has(hash, key) && !s.old.has(hash, key)
	})
}

// warmMemory reads the places of keys in the order of a lookup: both generations, the layers, the filter.
func (s *core[V]) warmMemory(keys [][]byte, hash func([]byte) uint64) {
	var room [warmKeys]uint64
	var found [warmKeys]*entry[V]
	hashes := s.warmth.hashes(&room, keys, hash)
	if len(hashes) == 0 {
		return
	}
	_, missing := s.young.warm(&s.warmth, hashes, found[:0])
	_, missing = s.old.warm(&s.warmth, missing, found[:0])
	for _, l := range s.layers {
		for i := 0; l.index != nil && i < len(missing); i++ {
			prefetch.Value(&l.index[uint32(missing[i])&uint32(len(l.index)-1)])
		}
	}
	for i := 0; s.filter.bits != nil && i < len(missing); i++ {
		s.filter.bits.Prefetch(missing[i])
	}
	if len(missing) == len(hashes) && s.ahead.guessed == 0 { // else they are the right keys, and in the base
		s.warmth.rest = warmRest
	}
}

// warmShelf reads the places of keys on the shelf, and their first and last rows.
func (s *core[V]) warmShelf(keys [][]byte) {
	if s.shelf.young.n < warmEntries {
		return
	}
	var room [warmKeys]uint64
	var found [warmKeys]*entry[held[V]]
	hashes := s.warmth.hashes(&room, keys, func(key []byte) uint64 {
		s.keyBuf = keyenc.Escape(append(s.keyBuf[:0], key...), 0)
		return s.hash(s.keyBuf)
	})
	if len(hashes) == 0 {
		return
	}
	entries, _ := s.shelf.young.warm(&s.warmth, hashes, found[:0])
	for _, e := range entries {
		if g := &e.cell.Value; g.head < len(g.rows) {
			prefetch.Value(&g.rows[g.head])
			prefetch.Value(&g.rows[len(g.rows)-1])
		}
	}
	for _, e := range entries {
		s.warmNewest(e.cell.Value.rows[e.cell.Value.head:])
	}
	if len(entries) == 0 {
		s.warmth.rest = warmRest
	}
}

// warmNewest asks for what the newest rows of a key lead to: a session's entry, which the next record replaces, or the values
// that a join meets.
func (s *core[V]) warmNewest(rows []heldRow[V]) {
	const newest = 3
	switch {
	case len(rows) == 0:
	case s.shelf.reuseEntries:
		if cell := rows[len(rows)-1].cell; cell > 0 && int(cell) <= s.young.n {
			prefetch.Value(s.young.at(cell - 1))
		}
	case s.warmValue != nil:
		for i := max(len(rows)-newest, 0); i < len(rows); i++ {
			s.warmValue(rows[i].value)
		}
	}
}

// warmDirty reads entries of the young generation, and asks for their keys.
func (s *core[V]) warmDirty(indexes []uint32) {
	for _, index := range indexes {
		s.warmth.sum += uint64(s.young.at(index).klen)
	}
	for i := 0; s.young.hasLongKeys() && i < len(indexes); i++ {
		s.young.warmKey(s.young.at(indexes[i]))
	}
}

// warmOutside asks for the keys and values that lie outside of their entries.
func (s *core[V]) warmOutside(items []keysort.Item) {
	for _, it := range items {
		e := s.young.at(it.Index)
		s.young.warmKey(e)
		if s.warmValue != nil {
			s.warmValue(e.cell.Value)
		}
	}
}

// warm reads the slots and entries of hashes. It appends the entries to found, and returns the hashes that have none,
// in the place of the given ones.
func (g *generation[V]) warm(w *warmth, hashes []uint64, found []*entry[V]) (_ []*entry[V], missing []uint64) {
	if g.n == 0 {
		return found, hashes
	}
	mask, sum := uint64(len(g.slots)-1), uint64(0)
	for _, hash := range hashes {
		sum += g.slots[hash&mask]
	}
	missing = hashes[:0]
	for _, hash := range hashes {
		i := hash & mask
		for g.slots[i] != 0 && g.slots[i]>>32 != hash>>32 {
			i = (i + 1) & mask
		}
		if at := uint32(g.slots[i]); at > g.first {
			found = append(found, g.at(at-1))
		} else {
			missing = append(missing, hash)
		}
	}
	for _, e := range found {
		prefetch.Value(e)
	}
	for i := 0; g.hasLongKeys() && i < len(found); i++ {
		g.warmKey(found[i])
	}
	w.sum += sum
	return found, missing
}

func (g *generation[V]) hasLongKeys() bool { return len(g.keys.chunks) > 0 }

// warmKey asks for the entry's key, if it lies outside.
func (g *generation[V]) warmKey(e *entry[V]) {
	if e.klen > shortKey {
		prefetch.Text(g.key(e))
	}
}
