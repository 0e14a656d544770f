// SPDX-License-Identifier: Apache-2.0

package budget

import "sync/atomic"

// A Share is a store's part of a [Budget]. Most topologies have a few large stores and many small ones, so stores do
// not count alike. A large store has a whole claim, and a small one a fraction by its size. Each store may take what it
// would get with a whole claim, so none gets less than an equal part.
type Share struct {
	of                     *Budget // nil: there is none
	dirty, cached, lagging int64   // as the budget knows them
	packed                 int64   // the same
	restores               bool
	peak                   int64 // most bytes of decoded rows and indexes so far: evictions do not make a store small
	claim                  int64 // up to wholeClaim
}

const (
	wholeClaim = 1 << 12
	// A store claims so many times its size. It has room to grow before others must give way.
	claimFactor = 4
)

// LeastCache is what a store may keep in its cache at least, in bytes.
const LeastCache = 64 << 10

// Begin makes the store one of those of a budget, which may be nil.
func (r *Share) Begin(of *Budget) {
	if r.of = of; of != nil {
		of.stores.Add(1)
	}
}

// part returns the store's part of so many bytes.
func (r *Share) part(bytes int64) int64 {
	return int64(float64(bytes) * wholeClaim / float64(r.of.claims.Load()-r.claim+wholeClaim))
}

// Steady returns the usual limit of the store's cache. Unlike the present one, it does not move with each commit.
func (r *Share) Steady() int64 { return max(r.part(r.of.Layers()/2), LeastCache) }

// Cache returns how many bytes of clean entries a store may keep, that is allowed own by itself: all of it while there is
// room, then its part of what layers leave. Own of 0 is that part.
func (r *Share) Cache(own int64) int64 {
	b := r.of
	if b == nil {
		return own
	}
	dirty, cached := b.Used()
	left := b.atWork() - dirty
	switch part := max(r.part(left), LeastCache); {
	case own == 0:
		return part
	case cached <= left:
		return own
	default:
		return min(own, part)
	}
}

// Room is Cache for a store whose layers take dirty bytes, and which keeps some of them as its cache. The limit of both
// together does not move with the layers of other stores.
func (r *Share) Room(own, dirty int64) int64 {
	if r.of == nil || own > 0 {
		return r.Cache(own)
	}
	return r.part(r.of.atWork()) - dirty
}

// Exceeded reports whether the budget is crowded, and the store's cache larger than its part could be, even without layers.
func (r *Share) Exceeded() bool {
	return r.of != nil && r.of.Crowded() && r.cached > max(r.part(r.of.atWork()), LeastCache)
}

// Lag returns the limit of a store's committed layers, which take used bytes and may take own by themselves. All stores
// together have a third of their part. A store gets what the others leave of that, and at least an equal share. While all
// together have less than two thirds, it gets its part: an idle store keeps its layers until it is flushed.
//
// A cold store then gets twice its part, at the cost of the caches. Layers hold twice as many rows per byte, and tables of
// twice the size halve the base's compaction.
func (r *Share) Lag(own, used int64, cold bool) int64 {
	b := r.of
	if b == nil {
		return own
	}
	all, others := b.mayLag(), b.lagging.Load()-used
	part := r.part(all)
	if cold {
		part *= 2
	}
	return max(r.LeastLag(own, used), min(own, part, 2*all-others))
}

// LeastLag is Lag without the store's part: what the others leave, or an equal share.
func (r *Share) LeastLag(own, used int64) int64 {
	b := r.of
	if b == nil {
		return own
	}
	return min(own, max(b.mayLag()/b.stores.Load(), b.mayLag()-b.lagging.Load()+used))
}

// Beside returns the limit of an index beside a store whose cache may take own bytes, or its part if own is 0.
func (r *Share) Beside(own int64) int64 {
	if r.of != nil && own == 0 {
		own = r.Steady()
	}
	return min(own, 1<<30)
}

// Restoring notes whether the store is being restored.
func (r *Share) Restoring(is bool) {
	if r.of == nil || is == r.restores {
		return
	}
	r.restores = is
	if is {
		r.of.restores.Add(1)
	} else {
		r.of.restores.Add(-1)
	}
}

// Tell reports the store's memory to the budget. open is the part of dirty that is not sealed.
func (r *Share) Tell(dirty, open, cached, lagging, packed int64) {
	b := r.of
	if b == nil {
		return
	}
	r.peak = max(r.peak, open+cached)
	report(&b.claims, &r.claim, min(claimFactor*r.peak*wholeClaim/r.Steady(), wholeClaim))
	report(&b.dirty, &r.dirty, dirty)
	report(&b.cached, &r.cached, cached)
	report(&b.lagging, &r.lagging, lagging)
	report(&b.packed, &r.packed, packed)
}

// report changes a store's term of a sum.
func report(sum *atomic.Int64, term *int64, to int64) {
	if to != *term {
		sum.Add(to - *term)
		*term = to
	}
}

// ForgetPeak lets the store count as small again, until it grows.
func (r *Share) ForgetPeak() { r.peak = 0 }

// End gives all back.
func (r *Share) End() {
	if r.of == nil {
		return
	}
	r.ForgetPeak()
	r.Tell(0, 0, 0, 0, 0)
	r.Restoring(false)
	r.of.stores.Add(-1)
	r.of = nil
}
