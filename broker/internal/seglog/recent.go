// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	// recentBatch is the length of the longest cached batch. Copying a longer batch costs about as much as the system
	// call that it saves.
	recentBatch = 8 << 10
	// leastRecent is the initial size of the ring.
	leastRecent = 8 * recentBatch
)

// Recent is a ring buffer that caches the most recently appended short batches of all logs that share it. It saves
// caught-up readers one system call per partition. The ring grows when a reader misses bytes that a larger ring would
// have held.
//
// A batch's place is its position among all bytes ever added to the ring. Recent is safe for concurrent use and never
// blocks: under contention, a batch is not cached, or is read from its file.
type Recent struct {
	most   int64
	wanted atomic.Int64 // the size that the ring should have; the next add applies it
	served atomic.Uint64

	mu    sync.RWMutex
	ring  []byte
	first int64 // place of the first batch added since the ring last grew
	end   int64 // place of the next batch
}

// NewRecent returns a ring that grows to at most the given number of bytes.
func NewRecent(most int) *Recent {
	r := &Recent{most: int64(max(most, leastRecent))}
	r.wanted.Store(leastRecent)
	return r
}

// Served returns how many bytes were read from the ring.
func (r *Recent) Served() uint64 { return r.served.Load() }

// noPlace is the place of a batch that is not cached.
const noPlace = -1

// add copies a batch over the oldest bytes, and returns its place.
func (r *Recent) add(batch []byte) int64 {
	if r == nil || len(batch) > recentBatch || !r.mu.TryLock() {
		return noPlace
	}
	defer r.mu.Unlock()
	if wanted := r.wanted.Load(); wanted > int64(len(r.ring)) {
		r.ring, r.first = make([]byte, wanted), r.end
	}
	place := r.end
	n := copy(r.ring[place%int64(len(r.ring)):], batch)
	copy(r.ring, batch[n:])
	r.end += int64(len(batch))
	return place
}

// read fills p with the bytes that start at the given place. It reports false if those bytes are no longer cached.
func (r *Recent) read(p []byte, place int64) bool {
	if !r.mu.TryRLock() {
		return false
	}
	defer r.mu.RUnlock()
	age, size := r.end-place, int64(len(r.ring))
	if age > size && age <= r.most && age > r.wanted.Load() {
		r.wanted.Store(min(1<<bits.Len64(uint64(age)), r.most))
	}
	if age > size || place < r.first {
		return false
	}
	n := copy(p, r.ring[place%size:])
	copy(p[n:], r.ring)
	r.served.Add(uint64(len(p)))
	return true
}
