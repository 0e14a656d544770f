// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"slices"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// Windows expire, and rows of a buffer leave for good. Their entries would stay in the cache until it is full, and spread
// the entries in use over far more memory than the processor's caches hold. So a seal sweeps them out.

const (
	leastSwept   = 2 << 10 // a smaller table is left as it is
	sweepSamples = 32      // entries that tell whether a sweep is worth its cost
)

// sweep removes the useless entries of the young generation, if they are about half of it or more. No entry is dirty.
func (s *core) sweep() {
	if s.shelf != nil {
		unneeded := s.clock.unneeded()
		s.shelf.expire(unneeded)
		s.shelf.sweep(unneeded)
		return
	}
	g := s.young
	useless := func(e *entry) bool {
		return e.state&(cellLoaded|cellDropped) != cellLoaded || s.clock != nil && s.clock.gone(g.key(e), s.clock.floor)
	}
	if g.mostly(useless) {
		g.removeIf(useless)
		s.rotations++
		if s.clock == nil { // rows that have expired are not looked up
			s.cachedLayers = 0
		}
	}
}

// sweep removes the keys whose rows are all up to floor, if they are about half of the young generation or more. Such are
// the ids of orders in a join: they never come again, and so their rows are never dropped for newer ones.
func (h *shelf) sweep(floor int64) {
	expired := func(e *entry) bool { return e.held().newest() <= floor }
	if h.completeAfter > floor || !h.young.mostly(expired) { // until then, a key without rows spares a read
		return
	}
	h.young.removeIf(func(e *entry) bool {
		if !expired(e) {
			return false
		}
		h.youngBytes -= e.held().bytes
		h.completeAfter = max(h.completeAfter, e.held().newest())
		return true
	})
}

// mostly reports whether the table is large enough for a sweep, and half of a sample of its entries are useless.
func (g *generation) mostly(useless func(*entry) bool) bool {
	found := 0
	for i := 0; g.n >= leastSwept && i < sweepSamples; i++ {
		if useless(g.at(uint32(i * g.n / sweepSamples))) {
			found++
		}
	}
	return found >= sweepSamples/2
}

// removeIf removes the entries for which remove returns true, and moves the others together. It keeps the memory that was in
// use. It is for a young generation without loose entries. Keys that were returned before become invalid.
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
			kept.setPlace(keys.add(g.key(kept))) // never after its old place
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
