// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"slices"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// The cache entries of expired windows and of deleted short-lived keys are never used again. They would stay in the
// cache until it is full, and spread the useful entries over far more memory than the CPU caches hold. So [Core.Seal]
// removes them at the start of a commit. This is called a sweep.

const (
	minSwept     = 2 << 10 // a table with fewer entries is not swept
	sweepSamples = 32      // entries sampled to decide whether a sweep is worth its cost
)

// sweep removes the useless entries from the cache's young [generation], if they make up about half of it or more. Call
// it only after Seal has encoded all changes.
func (s *core) sweep() {
	if s.keyCache != nil {
		unneeded := s.clock.unneeded()
		s.keyCache.expire(unneeded)
		s.keyCache.sweep(unneeded)
		return
	}
	g := s.young
	useless := func(e *entry) bool {
		return e.state&(cellLoaded|cellDropped) != cellLoaded || s.clock != nil && s.clock.expired(g.key(e), s.clock.floor)
	}
	if g.mostly(useless) {
		g.removeIf(useless)
		s.rotations++
		if s.clock == nil { // the deleted keys are no longer cached, so lookups must search all write buffers
			s.cachedBuffers = 0
		}
	}
}

// sweep removes the keys that have no row after the time floor, if they make up about half of the young generation or
// more. Otherwise, expired rows are dropped only when their key gets a new row, and a key such as an order id never
// does.
func (h *keyRowCache) sweep(floor int64) {
	expired := func(e *entry) bool { return e.keyRows().newest() <= floor }
	// An empty entry is useful while uncached keys may have rows after floor: it shows that this key has none.
	if h.completeAfter > floor || !h.young.mostly(expired) {
		return
	}
	h.young.removeIf(func(e *entry) bool {
		if !expired(e) {
			return false
		}
		h.youngBytes -= e.keyRows().bytes
		h.completeAfter = max(h.completeAfter, e.keyRows().newest())
		return true
	})
}

// mostly reports whether the table is large enough for a sweep, and half of a sample of its entries are useless.
func (g *generation) mostly(useless func(*entry) bool) bool {
	found := 0
	for i := 0; g.n >= minSwept && i < sweepSamples; i++ {
		if useless(g.at(uint32(i * g.n / sweepSamples))) {
			found++
		}
	}
	return found >= sweepSamples/2
}

// removeIf removes the entries for which the given function returns true, and compacts the others. It frees no memory
// that was in use. g must be a young generation, and all its entries must be in its hash table. Keys returned earlier
// become invalid.
func (g *generation) removeIf(remove func(*entry) bool) {
	n, keys := g.n, g.keys.rewind()
	g.chunks = slices.Delete(g.chunks, (n+chunkLen-1)/chunkLen, len(g.chunks))
	g.spare, g.n, g.bytes = g.bytes, 0, 0
	for i := range uint32(n) {
		e := g.at(i)
		if remove(e) {
			g.of.whole.Clear(slab.RefTo(e))
			continue
		}
		kept := g.at(uint32(g.n))
		if kept != e {
			g.of.whole.Move(slab.RefTo(kept), slab.RefTo(e))
		}
		if kept.klen > shortKey {
			kept.setPlace(keys.add(g.key(kept))) // the new position is never after the old one
		}
		kept.index = uint32(g.n)
		g.n++
		g.bytes += g.of.bytes(kept)
	}
	g.keys, g.used = keys, g.n
	size := len(g.slots)
	for size > 8*n {
		size /= 2
	}
	g.fillSlots(size)
}
