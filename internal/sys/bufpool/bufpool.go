// SPDX-License-Identifier: Apache-2.0

// Package bufpool is memory that the whole process shares, in sizes that are powers of two.
//
// Batches and the open rows of join buffers differ a thousandfold in size from one moment to the next. If each kept
// its own memory, all would grow to the largest size.
package bufpool

import (
	"math/bits"
	"sync"
)

const (
	leastShift = 8
	mostShift  = 20

	// Least is the capacity of the smallest block.
	Least = 1 << leastShift
	// Most is the capacity of the largest block that is used again.
	Most = 1 << mostShift

	// mostGrowth is the room, in bytes, that a block above Most gets beyond what was asked for.
	mostGrowth = 512 << 10
)

// unused has the blocks of each size.
var unused [mostShift - leastShift + 1]sync.Pool

// Take returns an empty slice with room for n bytes, which may hold those of an earlier user. n is above 0.
func Take(n int) *[]byte {
	shift := max(bits.Len(uint(n-1)), leastShift)
	if shift > mostShift {
		return new(make([]byte, 0, n+mostGrowth))
	}
	if block, ok := unused[shift-leastShift].Get().(*[]byte); ok {
		return block
	}
	return new(make([]byte, 0, 1<<shift))
}

// Give gives a block of Take to others, which may be nil. Nothing may read its memory afterwards.
func Give(block *[]byte) {
	if block != nil && cap(*block) <= Most {
		*block = (*block)[:0]
		unused[bits.Len(uint(cap(*block)-1))-leastShift].Put(block)
	}
}
