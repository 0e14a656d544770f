// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"math/bits"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// LongFrame is the size from which a frame (an encoded request) gets its buffer from [Frames]. A produce frame can be
// several megabytes. Allocating a new buffer for such a frame costs more than all other work on the request, because
// the operating system reclaims the memory and faults it back in page by page.
const LongFrame = 64 << 10

// poolDivisor sizes the pool of long-frame buffers: it may use 1/poolDivisor of the request memory limit, on top of
// that limit.
const poolDivisor = 16

// Frames is a bounded pool of buffers for long frames. Unlike with a sync.Pool, the garbage collector never reclaims
// its buffers. It is safe for concurrent use.
//
// The pool lends a buffer for a whole frame as soon as the frame's length is known. The request memory limit does not
// cover that buffer yet, because it counts only bytes that have arrived (see [Requests]). So the pool's own limit
// covers the buffers of incomplete frames, as well as its free buffers.
type Frames struct {
	limit int

	mu   sync.Mutex
	used int      // guarded by mu: total capacity of the free buffers and the buffers of incomplete frames
	free [][]byte // guarded by mu: least recently used first
}

// NewFrames returns a pool sized for a request memory limit of limit bytes.
func NewFrames(limit int64) *Frames { return &Frames{limit: int(limit / poolDivisor)} }

// Lend returns an empty buffer for a frame of n bytes, or nil if that would exceed the limit. The caller must call
// Arrived once it has read all n bytes or has given up, and later return the buffer with Keep.
func (p *Frames) Lend(n int) []byte {
	p.mu.Lock()
	if i := p.fitLocked(n); i >= 0 {
		b := p.free[i]
		p.free = slices.Delete(p.free, i, i+1)
		p.mu.Unlock()
		return b
	}
	room := frameCapacity(n)
	ok := p.makeRoomLocked(room)
	if ok {
		p.used += room
	}
	p.mu.Unlock()
	if !ok {
		return nil
	}
	return make([]byte, 0, room)
}

// fitLocked returns the index of the smallest free buffer that holds n bytes, or -1. It skips buffers above 2n bytes,
// so that a frame does not hold far more memory than it is charged for. Among equal buffers it picks the most recently
// used, which may still be in the CPU cache.
func (p *Frames) fitLocked(n int) int {
	best := -1
	for i, b := range p.free {
		if cap(b) >= n && cap(b) <= 2*n && (best < 0 || cap(b) <= cap(p.free[best])) {
			best = i
		}
	}
	return best
}

// makeRoomLocked drops free buffers until n more bytes fit within the limit. It drops none if the bytes would not fit
// even then.
func (p *Frames) makeRoomLocked(n int) bool {
	over, drop := p.used+n-p.limit, 0
	for over > 0 && drop < len(p.free) {
		over -= cap(p.free[drop])
		drop++
	}
	if over > 0 {
		return false
	}
	for _, b := range p.free[:drop] {
		p.used -= cap(b)
	}
	p.free = slices.Delete(p.free, 0, drop)
	return true
}

// Arrived stops counting the lent buffer b against the pool's limit. Either the frame is complete, and the request's
// memory charge now covers b, or the client has given up.
func (p *Frames) Arrived(b []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= cap(b)
}

// Keep adds an unused buffer to the pool if it fits within the limit. The buffer need not come from Lend.
func (p *Frames) Keep(b []byte) {
	if invariant.Enabled {
		clear(b) // makes a use after release fail at once
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if cap(b) < LongFrame || !p.makeRoomLocked(cap(b)) {
		return
	}
	p.used += cap(b)
	p.free = append(p.free, b[:0])
}

// frameCapacity rounds n up by at most an eighth, so that frames of similar length share buffers.
func frameCapacity(n int) int {
	step := 1 << max(0, bits.Len(uint(n))-4)
	return (n + step - 1) / step * step
}

// InUse returns the bytes in buffers that are free or lent to incomplete frames, and how many of these bytes are free.
func (p *Frames) InUse() (used, free int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.free {
		free += cap(b)
	}
	return p.used, free
}
