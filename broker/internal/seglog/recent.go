// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	// recentBatch is the length of the longest batch that is kept. For a longer one the copy costs about what it saves.
	recentBatch = 8 << 10
	// leastRecent is the length with which a ring begins.
	leastRecent = 8 * recentBatch
)

// Recent is a ring with copies of the short batches that were appended last, to all logs that share it. It saves readers
// that keep up a system call for each partition. The ring grows when a reader misses bytes that a longer one would have had.
//
// It is safe for concurrent use, and nobody waits for it: while it is in use, a batch is not kept, or is read from its file.
type Recent struct {
	most   int64
	wanted atomic.Int64 // length of the ring from the next batch on
	served atomic.Uint64

	mu    sync.RWMutex
	ring  []byte
	first int64 // place of the first batch in this ring. A place counts all bytes that were ever added
	end   int64 // place of the next batch
}

// NewRecent returns a ring of at most so many bytes.
func NewRecent(most int) *Recent {
	r := &Recent{most: int64(max(most, leastRecent))}
	r.wanted.Store(leastRecent)
	return r
}

// Served returns how many bytes readers have got from the ring.
func (r *Recent) Served() uint64 { return r.served.Load() }

// noPlace is that of a batch that is not kept.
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

// read fills p from a place on. It reports false if those bytes are gone.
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
