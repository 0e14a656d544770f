// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"sync"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// Buffers of frames below [LongFrame] are reused, those of short frames by themselves: a fetch that is parked
// holds its frame, and is not to hold what a long produce has left behind.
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

// PutBuffer takes back a buffer that nobody looks at any more.
func PutBuffer(b *[]byte) {
	if invariant.Enabled {
		clear(*b) // what still aliases it fails at once
	}
	*b = (*b)[:0]
	if cap(*b) <= shortBytes {
		shortBuffers.Put(b)
	} else {
		longBuffers.Put(b)
	}
}
