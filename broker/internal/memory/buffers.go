// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"sync"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// Buffers for request frames below [LongFrame] are pooled. Frames of up to shortBytes have their own pool. A fetch
// holds its frame while it waits for records, and must not tie up a large buffer that a produce request has left.
const shortBytes = 2 << 10

var (
	shortBuffers = newBuffers(shortBytes)
	longBuffers  = newBuffers(16 << 10)
)

func newBuffers(n int) *sync.Pool {
	return &sync.Pool{New: func() any { b := make([]byte, 0, n); return &b }}
}

// GetBuffer returns an empty buffer for about n bytes.
func GetBuffer(n int) *[]byte {
	if n <= shortBytes {
		return shortBuffers.Get().(*[]byte)
	}
	return longBuffers.Get().(*[]byte)
}

// PutBuffer returns a buffer to its pool. The caller must not use it again.
func PutBuffer(b *[]byte) {
	if invariant.Enabled {
		clear(*b) // makes a use after release fail at once
	}
	*b = (*b)[:0]
	if cap(*b) <= shortBytes {
		shortBuffers.Put(b)
	} else {
		longBuffers.Put(b)
	}
}
