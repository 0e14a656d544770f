// SPDX-License-Identifier: Apache-2.0

// Package budget divides the memory limit of a process among its stores.
package budget

import "sync/atomic"

// A Budget is the memory limit of all stores of a process together. A store uses memory for its caches and for its
// write buffers, which hold changes until they are committed and then written to the backing store on disk.
//
// Stores report their memory to the budget as they commit, and shrink their caches when the budget is used up. Large
// stores get the memory that small ones do not need, and the engine trims idle stores. Only a commit can free
// uncommitted changes: see [Budget.CommitSoon] and [Budget.Full].
//
// The storage backend has its own shares: BlockCache and WriteBuffers. The data of in-memory backing stores are not
// counted. A Budget is safe for concurrent use.
type Budget struct {
	limit  int64
	dirty  atomic.Int64 // bytes of all write buffers
	cached atomic.Int64 // bytes of all caches
	// lagging is the part of dirty that is committed but not written to the backing stores yet.
	lagging atomic.Int64
	packed  atomic.Int64 // the part of cached that holds encoded rows instead of decoded ones
	stores  atomic.Int64
	claims  atomic.Int64 // sum of the weights of all stores: see Share
	// restores is how many of the stores are being restored.
	restores atomic.Int64
}

// New returns a budget of limit bytes. Half is for the stores' write buffers and caches, a quarter for the backend's
// block cache, and a quarter for its memtables.
func New(limit int64) *Budget { return &Budget{limit: limit} }

// Limit returns the whole budget in bytes.
func (b *Budget) Limit() int64 { return b.limit }

// Layers returns the share of the stores in bytes. It covers all their write buffers and caches.
func (b *Budget) Layers() int64 { return b.limit / 2 }

// activeLimit returns how many bytes of Layers active stores may keep. The rest is headroom for the write buffers of
// the next commit.
func (b *Budget) activeLimit() int64 { return b.Layers() * 3 / 4 }

// lagLimit returns the limit in bytes of all committed write buffers together. [Share.Lag] may allow twice as much.
func (b *Budget) lagLimit() int64 { return b.Layers() / 3 }

// BlockCache returns the share of the backend's block cache in bytes.
func (b *Budget) BlockCache() int64 { return b.limit / 4 }

// WriteBuffers returns the share of the backend's memtables in bytes.
func (b *Budget) WriteBuffers() int64 { return b.limit / 4 }

// Used returns the bytes that the stores last reported: their write buffers, and the caches that Shrink can free.
func (b *Budget) Used() (dirty, cached int64) { return b.dirty.Load(), b.cached.Load() }

// Lagging returns the bytes of the write buffers that are committed but not written yet.
func (b *Budget) Lagging() int64 { return b.lagging.Load() }

// CommitSoon reports whether uncommitted changes take more than half of the memory available to them. The engine should
// then commit, to free that memory.
func (b *Budget) CommitSoon() bool {
	lagging := b.lagging.Load()
	return b.dirty.Load()-lagging > max(b.Layers()-lagging-b.packed.Load(), b.Layers()/8)/2
}

// Full reports whether write buffers take the whole share of the stores. Processing must then pause until a commit
// completes.
func (b *Budget) Full() bool { return b.dirty.Load() >= b.Layers() }

// Crowded reports whether caches and write buffers take considerably more memory than active stores may keep. Idle
// stores should then be trimmed.
func (b *Budget) Crowded() bool {
	return b.dirty.Load()+b.cached.Load() > (b.activeLimit()+b.Layers())/2
}

// RestoreLimit returns how many bytes of changelog records a store may collect before it loads them into its backing
// store. The argument is the store's configured limit. All concurrent restores together leave half of the memory to
// active stores.
func (b *Budget) RestoreLimit(own int64) int64 {
	if b == nil {
		return own
	}
	return min(own, b.Layers()/max(16, 2*b.restores.Load()))
}

// MayLoad reports whether the last batch of a restore may stay in memory, not yet loaded into the backing store, while
// the store is in use.
func (b *Budget) MayLoad() bool { return b == nil || !b.CommitSoon() }

// ShouldLoad reports whether the last batch of a restore should be loaded into the backing store now. The load waits
// until no other store is being restored, unless memory is short.
func (b *Budget) ShouldLoad() bool { return b == nil || b.restores.Load() == 0 || b.CommitSoon() }
