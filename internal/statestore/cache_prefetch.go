// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/statestore/prefetch"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/internal/sys/keysort"
)

// A lookup in a large hash table has two CPU cache misses: one for the slot, then one for the entry. The engine tells a
// store the keys of the next records; these keys are called hints. The store then touches the addresses for all hints
// in tight loops, where the CPU overlaps the misses. For the last address of each lookup it issues a prefetch
// instruction, and does not wait at all.
//
// The entry cache and the key cache (keycache.go) each consist of two such tables, a young and an old [generation].

const (
	prefetchKeys    = 64       // keys per prefetch
	prefetchEntries = 1 << 10  // a table with fewer entries stays in the CPU cache, and is not prefetched
	prefetchWindows = 8 << 10  // the same limit for window stores, whose keys cost more to compute
	prefetchMixed   = 32 << 10 // the same limit if hinted and other lookups are mixed, so keys are hashed twice
	prefetchRows    = 2        // how many of a key's newest rows in the key cache a typical lookup reads
	prefetchPause   = 32       // if a prefetch finds no key, its hints may be wrong, so this many are skipped
)

// A prefetchState is the state that prefetching keeps between calls.
type prefetchState struct {
	skips int
	probe uint64 // hash of the last key before the pause
	sum   uint64 // of the words read, so that the compiler cannot remove the reads

	// found has an element for each row of the last prefetch: the index + 1 of its entry in the young generation, or 0.
	// Lookups that come in the same order take their entry from here, without hashing the key.
	found   []uint32
	next    uint     // the position in that list of the next lookup
	nextSet uint     // the same for writes that do not read the old value
	hashes  []uint64 // reused by hashesOf
}

// pause skips the next prefetches, because the last one found none of the given hashes.
func (w *prefetchState) pause(hashes []uint64) {
	w.skips, w.probe = prefetchPause, hashes[len(hashes)-1]
}

// lookedUp is called with the hash of a key that is looked up. If that key was the last hint before a pause, the hints
// were right after all, so the pause ends.
func (w *prefetchState) lookedUp(hash uint64) {
	if hash == w.probe {
		w.skips = 0
	}
}

// rowsOf describes the rows that a record looks up. The zero value means one row, under the record's key.
type rowsOf struct {
	more int // rows after the first
	// nth returns the stored key of row n, valid until its next call.
	nth func(key []byte, n int) []byte
}

func (r rowsOf) row(key []byte, n int) []byte {
	if r.nth == nil {
		return key
	}
	return r.nth(key, n)
}

// paused reports whether this prefetch should be skipped, and counts it if so.
func (w *prefetchState) paused() bool {
	if w.skips == 0 {
		return false
	}
	w.skips--
	return true
}

// hashesOf returns the hashes of the rows that the first prefetchKeys keys look up. The result is valid until the next
// call of hashesOf.
func (s *core) hashesOf(keys [][]byte, rows rowsOf) []uint64 {
	hashes := s.prefetching.hashes[:0]
	for _, key := range keys[:min(len(keys), prefetchKeys)] {
		for n := range rows.more + 1 {
			hashes = append(hashes, s.seed.Sum(rows.row(key, n)))
		}
	}
	s.prefetching.hashes = hashes
	return hashes
}

// prefetchHints prepares the lookups of keys. It reads uncached rows ahead from the backing store. If the store has at
// least minEntries rows in memory, it also prefetches them into the CPU cache.
func (s *core) prefetchHints(l *hintStream, keys [][]byte, later iter.Seq[[]byte], minEntries int) {
	if s.young.n+s.old.n+s.packed.rows.Len() >= minEntries && len(keys) > 0 && !s.prefetching.paused() {
		s.prefetchMemory(l, keys)
	}
	s.readAhead(l, keys, later)
}

// prefetchMemory prefetches the cache entries of keys, and records them in prefetchState.found.
func (s *core) prefetchMemory(l *hintStream, keys [][]byte) {
	w, hashes, cached := &s.prefetching, s.hashesOf(keys, l.rows), 0
	w.found, w.next, w.nextSet = slices.Grow(w.found[:0], len(hashes))[:len(hashes)], 0, 0
	for from := 0; from < len(hashes); from += prefetchKeys {
		cached += s.prefetchPlaces(hashes[from:min(from+prefetchKeys, len(hashes))], w.found[from:])
	}
	if cached == 0 && l.guessed == 0 { // otherwise the hints are right, and the keys are just not cached
		w.pause(hashes)
	}
}

// prefetchOnly prefetches the cache entries of hashes, without recording them.
func (s *core) prefetchOnly(hashes []uint64) {
	var found [prefetchKeys]uint32
	for some := range slices.Chunk(hashes, prefetchKeys) {
		s.prefetchPlaces(some, found[:])
	}
}

// readTogether prefetches n rows, and reads the uncached ones from the backing store in one call. It returns how many
// it has read. The function seek must put the key of row i into s.keyBuf.
func (s *core) readTogether(n int, seek func(i int)) (read int, err error) {
	var w readBatch
	var hashes [prefetchKeys]uint64
	var found [prefetchKeys]uint32
	for from := 0; from < n; from += prefetchKeys {
		some := min(n-from, prefetchKeys)
		for i := range some {
			seek(from + i)
			hashes[i] = s.hash(s.keyBuf)
		}
		if s.prefetchPlaces(hashes[:some], found[:]) == some {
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

// prefetchCold prefetches the memory that the store consults to decide whether it must read these keys from the backing
// store. For most new keys, that is only the Bloom filter.
func (s *core) prefetchCold(keys [][]byte, rows rowsOf) {
	hashes := s.hashesOf(keys, rows)
	if s.keyCache != nil {
		s.keyCache.times.Prefetch(hashes)
		return
	}
	if s.filter.complete {
		for _, hash := range hashes {
			s.filter.bits.Prefetch(hash)
		}
		hashes = slices.DeleteFunc(hashes, s.filter.bits.Lacks)
	}
	s.prefetchOnly(hashes)
}

// prefetchPlaces prefetches the addresses that lookups of the hashes will touch, in the same order: both generations,
// the write buffers, the filter and the values. It fills the second slice as described at prefetchState.found, and
// returns how many of the keys are in memory. It overwrites the hashes.
func (s *core) prefetchPlaces(hashes []uint64, found []uint32) (cached int) {
	var old [prefetchKeys]uint32
	missing := s.young.prefetchHints(&s.prefetching, hashes, found)
	missing = s.old.prefetchHints(&s.prefetching, missing, old[:])
	missing = prefetchBuffers(s.uncachedBuffers(), missing)
	for i := 0; s.filter.bits != nil && i < len(missing); i++ {
		s.filter.bits.Prefetch(missing[i])
	}
	for i := 0; s.prefetchValue != nil && i < len(hashes); i++ {
		if found[i] > 0 {
			s.prefetchValue(s.young.at(found[i] - 1).value())
		}
	}
	if s.packed.rows != nil {
		cached = s.packed.rows.Prefetch(missing)
	}
	return cached + len(hashes) - len(missing)
}

// prefetchKeyCache prefetches the entries of keys in the key cache, and their newest rows.
func (s *core) prefetchKeyCache(keys [][]byte) {
	if s.keyCache.young.n < prefetchEntries || len(keys) == 0 || s.prefetching.paused() {
		return
	}
	var found, old [prefetchKeys]uint32
	hashes := s.hashesOf(keys, rowsOf{})
	young := s.keyCache.young
	missing := young.prefetchHints(&s.prefetching, hashes, found[:])
	if s.keyCache.times.Prefetch(s.keyCache.old.prefetchHints(&s.prefetching, missing, old[:])); len(missing) == len(hashes) {
		s.prefetching.pause(hashes)
		return
	}
	for _, end := range found[:len(hashes)] {
		if end > 0 {
			rows := young.at(end - 1).keyRows().rows
			rows.UpTo(min(rows.Len()+1, rows.Cap())).From(max(rows.Len()-prefetchRows, 0)).Prefetch() // including the slot of the next row
		}
	}
	for i := 0; s.keyCache.reuseEntries && i < len(hashes); i++ {
		if found[i] > 0 {
			s.prefetchNewest(young.at(found[i] - 1).keyRows())
		}
	}
}

// prefetchDue prefetches the key cache's entries and rows for keys whose windows or sessions have ended, and are about
// to be passed to the operator.
func (s *core) prefetchDue(keys [][]byte) {
	h := s.keyCache
	if h == nil || h.young.n+h.old.n < prefetchEntries {
		return
	}
	var found [2][prefetchKeys]uint32
	missing := h.young.prefetchHints(&s.prefetching, s.hashesOf(keys, rowsOf{}), found[0][:])
	h.times.Prefetch(h.old.prefetchHints(&s.prefetching, missing, found[1][:]))
	for i, g := range [...]*generation{h.young, h.old} {
		for _, end := range found[i][:min(len(keys), prefetchKeys)] {
			if end > 0 {
				g.at(end - 1).keyRows().rows.Prefetch()
			}
		}
	}
}

// prefetchEnded repeats prefetchDue for one chunk of a long list of such rows. By the time that the chunk is processed,
// the memory from the first prefetch has left the CPU cache.
func (s *core) prefetchEnded(rows []waitingRow) {
	if len(rows) < prefetchKeys {
		return
	}
	var keys [prefetchKeys][]byte
	for i, r := range rows {
		keys[i] = r.key
	}
	s.prefetchDue(keys[:])
}

// prefetchNewest prefetches the entry of a key's newest session, which the next record replaces.
func (s *core) prefetchNewest(g *keyRows) {
	if g.rows.Len() == 0 {
		return
	}
	if cell := g.rows.at(g.rows.Len() - 1).cell; cell > 0 && int(cell) <= s.young.n {
		s.young.prefetch(cell - 1)
	}
}

// prefetchDirty touches entries of the young generation, and prefetches their long keys.
func (s *core) prefetchDirty(indexes []uint32) {
	for _, index := range indexes {
		s.prefetching.sum += uint64(s.young.at(index).klen)
	}
	for i := 0; s.young.hasLongKeys() && i < len(indexes); i++ {
		s.young.prefetchKey(s.young.at(indexes[i]))
	}
}

// prefetchOutside prefetches the keys and values that are stored outside their entries.
func (s *core) prefetchOutside(items []keysort.Item) {
	for _, it := range items {
		e := s.young.at(it.Index)
		s.young.prefetchKey(e)
		if s.prefetchValue != nil {
			s.prefetchValue(e.value())
		}
	}
}

// prefetchHints prefetches the slots and entries of the hashes. It fills the second slice as described at
// prefetchState.found. It returns the hashes that have no entry, in the memory of its argument.
func (g *generation) prefetchHints(w *prefetchState, hashes []uint64, found []uint32) (missing []uint64) {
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
			g.prefetchKey(g.at(found[i] - 1))
		}
	}
	return missing
}

func (g *generation) prefetch(i uint32) { g.of.whole.Prefetch(slab.RefTo(g.at(i))) }

func (g *generation) hasLongKeys() bool { return len(g.keys.chunks) > 0 }

// prefetchKey prefetches the entry's key, if it is stored in the arena.
func (g *generation) prefetchKey(e *entry) {
	if e.klen > shortKey {
		prefetch.Text(g.key(e))
	}
}
