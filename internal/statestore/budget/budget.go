// SPDX-License-Identifier: Apache-2.0

// Package budget divides the memory limit of a process among its stores.
package budget

import "sync/atomic"

// A Budget is the memory that all stores of a process may take together. Stores
// that are opened with it report to it at each Seal, Commit and call of
// Bytes, and keep less in their caches when it is used up. Large stores get the room
// that small ones leave, and an idle one gives it back by Trim. What is open or sealed no
// store can give back by itself: see [Budget.CommitSoon] and [Budget.Full]. A
// backend takes its own part, as BlockCache and WriteBuffers tell. What the
// bases in memory hold is not counted. Safe for concurrent use.
type Budget struct {
	limit  int64
	dirty  atomic.Int64
	cached atomic.Int64
	// lagging is the part of dirty that is committed and waits for the bases.
	lagging atomic.Int64
	packed  atomic.Int64 // the part of cached that does not shrink as layers grow
	stores  atomic.Int64
	claims  atomic.Int64 // of all stores: see Share
	// restores is how many of the stores are being restored.
	restores atomic.Int64
}

// New makes a budget of limit bytes. Half is for layers and caches of stores, a
// quarter for the cache of blocks of the backend, a quarter for its write buffers.
func New(limit int64) *Budget { return &Budget{limit: limit} }

// Limit is the whole budget in bytes.
func (b *Budget) Limit() int64 { return b.limit }

// Layers is the part of the stores in bytes: open, sealed and committed layers, and
// the entries that they keep decoded.
func (b *Budget) Layers() int64 { return b.limit / 2 }

// atWork is what stores at work keep of Layers, in bytes. The rest is room for the layers of the next commit.
func (b *Budget) atWork() int64 { return b.Layers() * 3 / 4 }

// mayLag is the part of Layers for those that are committed, in bytes. Cold stores may take twice as much.
func (b *Budget) mayLag() int64 { return b.Layers() / 3 }

// BlockCache is the part of a backend's cache of blocks in bytes.
func (b *Budget) BlockCache() int64 { return b.limit / 4 }

// WriteBuffers is the part of a backend's write buffers in bytes.
func (b *Budget) WriteBuffers() int64 { return b.limit / 4 }

// Used is what the stores have last reported, in bytes: layers, and what Shrink can
// free.
func (b *Budget) Used() (dirty, cached int64) { return b.dirty.Load(), b.cached.Load() }

// Lagging is the part of the layers' bytes that is committed and waits for the bases.
func (b *Budget) Lagging() int64 { return b.lagging.Load() }

// CommitSoon tells that layers which are not committed take more than half of the room that
// they have: a commit makes room.
func (b *Budget) CommitSoon() bool {
	lagging := b.lagging.Load()
	return b.dirty.Load()-lagging > max(b.Layers()-lagging-b.packed.Load(), b.Layers()/8)/2
}

// Full tells that layers take all of the part of the stores: processing is to stop
// until a commit has come through.
func (b *Budget) Full() bool { return b.dirty.Load() >= b.Layers() }

// Crowded reports whether caches and layers take well more than stores at work would keep: idle ones are to be trimmed.
func (b *Budget) Crowded() bool { return b.dirty.Load()+b.cached.Load() > (b.atWork()+b.Layers())/2 }

// RestoreLimit gives up to which size a store folds its changelog, that is allowed own by
// itself. All that are restored at once leave half of the memory to those at work.
func (b *Budget) RestoreLimit(own int64) int64 {
	if b == nil {
		return own
	}
	return min(own, b.Layers()/max(16, 2*b.restores.Load()))
}

// MayLoad tells whether what was restored may wait for the base beside a store at work.
func (b *Budget) MayLoad() bool { return b == nil || !b.CommitSoon() }

// ShouldLoad tells whether what waits so should go into the base: other stores are
// restored first, while there is room.
func (b *Budget) ShouldLoad() bool { return b == nil || b.restores.Load() == 0 || b.CommitSoon() }
