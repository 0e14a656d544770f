// SPDX-License-Identifier: Apache-2.0

package budget

import "sync/atomic"

// A Share is a store's part of a [Budget]. Most topologies have a few large stores and many small ones, so memory is
// divided by weight. The weight of a small store is in proportion to its size, up to the maximum that all large stores
// have. When a store computes its own part, it counts itself with the maximum, so it never gets less than an equal
// part.
//
// In the methods below, the argument named own is the limit from the store's options.
type Share struct {
	of                     *Budget // nil: no budget
	dirty, cached, lagging int64   // as last reported to the budget
	packed                 int64   // also as last reported
	restores               bool
	peak                   int64 // peak bytes of decoded rows and indexes, so that evictions do not lower the claim
	claim                  int64 // the store's weight, at most wholeClaim
}

const (
	wholeClaim = 1 << 12
	// A store's weight counts this many times its size, so that it can grow before others must shrink.
	claimFactor = 4
)

// LeastCache is the minimum size of a store's cache, in bytes.
const LeastCache = 64 << 10

// Begin registers the store with a budget, which may be nil.
func (r *Share) Begin(of *Budget) {
	if r.of = of; of != nil {
		of.stores.Add(1)
	}
}

// part returns the store's part of the given bytes.
func (r *Share) part(bytes int64) int64 {
	return int64(float64(bytes) * wholeClaim / float64(r.of.claims.Load()-r.claim+wholeClaim))
}

// Steady returns the typical limit of the store's cache. Unlike Cache, it does not change with each commit.
func (r *Share) Steady() int64 { return max(r.part(r.of.Layers()/2), LeastCache) }

// Cache returns how many bytes the store's cache may keep. That is the configured limit as long as the budget has
// enough memory. Otherwise, or if no limit is configured, it is the store's part of the memory not used by write
// buffers.
func (r *Share) Cache(own int64) int64 {
	b := r.of
	if b == nil {
		return own
	}
	dirty, cached := b.Used()
	left := b.activeLimit() - dirty
	switch part := max(r.part(left), LeastCache); {
	case own == 0:
		return part
	case cached <= left:
		return own
	default:
		return min(own, part)
	}
}

// Room is like Cache, for a store whose write buffers also serve as its cache. The second argument is their size, which
// is subtracted from the store's part. Unlike Cache, Room ignores the write buffers of other stores.
func (r *Share) Room(own, dirty int64) int64 {
	if r.of == nil || own > 0 {
		return r.Cache(own)
	}
	return r.part(r.of.activeLimit()) - dirty
}

// Exceeded reports whether the budget is [Budget.Crowded] and this store's cache is too large: larger than its part
// would be even if no store had write buffers.
func (r *Share) Exceeded() bool {
	return r.of != nil && r.of.Crowded() && r.cached > max(r.part(r.of.activeLimit()), LeastCache)
}

// Lag returns the limit in bytes of a store's committed write buffers, which wait in memory to be written to the
// backing store. The second argument is their current size.
//
// The limit is at least [Share.LeastLag]. That can be small, because idle stores keep their buffers until they are
// flushed. So a store may also use its weighted part, as long as the committed buffers of all stores stay below two
// thirds of [Budget.Layers].
//
// A cold store, which is one that often misses its cache, gets twice its weighted part at the expense of the caches.
// That pays off because write buffers hold twice as many rows per byte as caches, and writing tables of twice the size
// halves the cost of compaction.
func (r *Share) Lag(own, used int64, cold bool) int64 {
	b := r.of
	if b == nil {
		return own
	}
	all, others := b.lagLimit(), b.lagging.Load()-used
	part := r.part(all)
	if cold {
		part *= 2
	}
	return max(r.LeastLag(own, used), min(own, part, 2*all-others))
}

// LeastLag returns the minimum of Lag. All committed buffers share a third of [Budget.Layers]. A store gets as much of
// that third as the other stores do not use, and at least an equal part.
func (r *Share) LeastLag(own, used int64) int64 {
	b := r.of
	if b == nil {
		return own
	}
	return min(own, max(b.lagLimit()/b.stores.Load(), b.lagLimit()-b.lagging.Load()+used))
}

// Beside returns the memory limit of an index that is kept next to a store. It follows from the limit of the store's
// cache.
func (r *Share) Beside(own int64) int64 {
	if r.of != nil && own == 0 {
		own = r.Steady()
	}
	return min(own, 1<<30)
}

// Restoring records whether the store is being restored.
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

// Tell reports the store's memory to the budget, in bytes. The arguments match the fields of [Budget], except for the
// second: it is the memory of the changes since the last commit began, and is included in the first.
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

// report sets a store's contribution to a sum over all stores.
func report(sum *atomic.Int64, term *int64, to int64) {
	if to != *term {
		sum.Add(to - *term)
		*term = to
	}
}

// ForgetPeak lets the store count as small again, until it grows.
func (r *Share) ForgetPeak() { r.peak = 0 }

// End unregisters the store from the budget.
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
