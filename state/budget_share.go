// SPDX-License-Identifier: Apache-2.0

package state

import "sync/atomic"

// A share is a store's part of a [Budget]. Most topologies have a few large stores and many small ones, so stores do
// not count alike. A large store has a whole claim, and a small one a fraction by its size. Each store may take what it
// would get with a whole claim, so none gets less than an equal part.
type share struct {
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

// leastCache is what a store may keep in its cache at least, and defaultCache what it
// may without a budget, if nothing else was said.
const (
	leastCache   = 64 << 10
	defaultCache = 16 << 20
)

// begin makes the store one of those of a budget, which may be nil.
func (r *share) begin(of *Budget) {
	if r.of = of; of != nil {
		of.stores.Add(1)
	}
}

// part returns the store's part of so many bytes.
func (r *share) part(bytes int64) int64 {
	return int64(float64(bytes) * wholeClaim / float64(r.of.claims.Load()-r.claim+wholeClaim))
}

// steady returns the usual limit of the store's cache. Unlike the present one, it does not move with each commit.
func (r *share) steady() int64 { return max(r.part(r.of.Layers()/2), leastCache) }

// cache returns how many bytes of clean entries a store may keep, that is allowed own by itself: all of it while there is
// room, then its part of what layers leave. Own of 0 is that part.
func (r *share) cache(own int64) int64 {
	b := r.of
	if b == nil {
		return own
	}
	dirty, cached := b.Used()
	left := b.atWork() - dirty
	switch part := max(r.part(left), leastCache); {
	case own == 0:
		return part
	case cached <= left:
		return own
	default:
		return min(own, part)
	}
}

// room is cache for a store whose layers take dirty bytes, and which keeps some of them as its cache. The limit of both
// together does not move with the layers of other stores.
func (r *share) room(own, dirty int64) int64 {
	if r.of == nil || own > 0 {
		return r.cache(own)
	}
	return r.part(r.of.atWork()) - dirty
}

// exceeded reports whether the budget is crowded, and the store's cache larger than its part could be, even without layers.
func (r *share) exceeded() bool {
	return r.of != nil && r.of.Crowded() && r.cached > max(r.part(r.of.atWork()), leastCache)
}

// lag returns the limit of a store's committed layers, which take used bytes and may take own by themselves. All stores
// together have a third of their part. A store gets what the others leave of that, and at least an equal share. While all
// together have less than two thirds, it gets its part: an idle store keeps its layers until it is flushed.
//
// A cold store then gets twice its part, at the cost of the caches. Layers hold twice as many rows per byte, and tables of
// twice the size halve the base's compaction.
func (r *share) lag(own, used int64, cold bool) int64 {
	b := r.of
	if b == nil {
		return own
	}
	all, others := b.mayLag(), b.lagging.Load()-used
	part := r.part(all)
	if cold {
		part *= 2
	}
	return max(r.leastLag(own, used), min(own, part, 2*all-others))
}

// leastLag is lag without the store's part: what the others leave, or an equal share.
func (r *share) leastLag(own, used int64) int64 {
	b := r.of
	if b == nil {
		return own
	}
	return min(own, max(b.mayLag()/b.stores.Load(), b.mayLag()-b.lagging.Load()+used))
}

// beside returns the limit of an index beside a store whose cache may take own bytes, or its part if own is 0.
func (r *share) beside(own int64) int64 {
	if r.of != nil && own == 0 {
		own = r.steady()
	}
	return min(own, 1<<30)
}

// restoring notes whether the store is being restored.
func (r *share) restoring(is bool) {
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

// tell reports the store's memory to the budget. open is the part of dirty that is not sealed.
func (r *share) tell(dirty, open, cached, lagging, packed int64) {
	b := r.of
	if b == nil {
		return
	}
	r.peak = max(r.peak, open+cached)
	report(&b.claims, &r.claim, min(claimFactor*r.peak*wholeClaim/r.steady(), wholeClaim))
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

// end gives all back.
func (r *share) end() {
	if r.of == nil {
		return
	}
	r.peak = 0
	r.tell(0, 0, 0, 0, 0)
	r.restoring(false)
	r.of.stores.Add(-1)
	r.of = nil
}
