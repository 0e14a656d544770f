// SPDX-License-Identifier: Apache-2.0

// Package bufpool is a process-wide pool of byte buffers, in sizes that are powers of two.
//
// The buffers for record batches and for a store's uncommitted rows vary a thousandfold in size from one moment to the
// next. If each user kept its own buffer, all buffers would grow to the largest size.
package bufpool

import (
	"math/bits"
	"sync"
)

const (
	minShift = 8
	maxShift = 20

	// Least is the capacity of the smallest buffer.
	Least = 1 << minShift
	// Most is the capacity of the largest buffer that is pooled.
	Most = 1 << maxShift

	// largeSlack is the extra capacity, in bytes, of a buffer larger than Most.
	largeSlack = 512 << 10
)

// unused holds the free buffers of each size.
var unused [maxShift - minShift + 1]sync.Pool

// Take returns an empty slice with a capacity of at least n bytes, which are not zeroed. n must be positive.
func Take(n int) *[]byte {
	shift := max(bits.Len(uint(n-1)), minShift)
	if shift > maxShift {
		return new(make([]byte, 0, n+largeSlack))
	}
	if block, ok := unused[shift-minShift].Get().(*[]byte); ok {
		return block
	}
	return new(make([]byte, 0, 1<<shift))
}

// Give returns a buffer from Take to the pool. block may be nil. Its memory must not be read afterwards.
func Give(block *[]byte) {
	if block != nil && cap(*block) <= Most {
		*block = (*block)[:0]
		unused[bits.Len(uint(cap(*block)-1))-minShift].Put(block)
	}
}
