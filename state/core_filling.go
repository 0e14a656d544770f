// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/millrace/millrace/state/internal/pack"

// The table of a join is mostly read from its topic before the first lookup comes. If it outgrows the cache meanwhile, each
// decoded row only evicts another, and the lookups then read the base until a scan has packed it. So such a store caches
// nothing until its first lookup, and packs its rows as the base gets them.

// ExpectLookups is a hint that rows will be looked up, as by a join. A new store that outgrows its cache before the first
// lookup then keeps its rows packed in memory, as long as they fit.
func (s *KeyValueStore[K, V]) ExpectLookups() { s.c.packing.expected = s.c.packing.entryBytes > 0 }

// filling reports whether the store has outgrown its cache, and still waits for its first lookup.
func (s *stack) filling() bool {
	return s.packing.expected && s.packing.outgrown && s.lookups == 0
}

// dropSealedEntries empties the cache at the end of a Seal. It keeps the memory for the next open layer.
func (s *core[V]) dropSealedEntries() {
	if s.young.n > len(s.dirty) {
		s.young = newGeneration[V]()
	}
	s.young.reset()
	s.old, s.cachedLayers = newGeneration[V](), 0
	s.rotations++
}

// packBefore is called before w is written, with one of its keys. It begins to pack if the base is empty. The base lags, so lookups
// may have begun.
func (s *stack) packBefore(w *Writes, key []byte) {
	row, keyBytes := w.Bytes()/int64(w.Len()), int64(len(key))
	if s.packing.expected && s.packing.outgrown && row <= packUsualRow && s.emptyBase() {
		s.packed = packed{rows: pack.New(s.seed), early: true}
		s.packing.decodedBytes = s.packing.decoded(keyBytes, max(row-keyBytes, stampLen))
	}
}

// dropIdleEarly drops the rows of packBefore if they do not all fit, or are written over and over and hardly read. The
// store then decides by its reads.
func (s *stack) dropIdleEarly() {
	p := &s.packed
	if p.early && (p.partial || p.written > 2*int64(p.rows.Len())+packSample*s.misses.Packed) {
		p.drop()
	}
}
