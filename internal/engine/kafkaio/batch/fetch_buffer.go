// SPDX-License-Identifier: Apache-2.0

package batch

import "sync/atomic"

// A FetchBuffer is the reference-counted memory of a fetch response. Each partition of the response holds a reference,
// called a share. The memory is reused once every share is returned. Returning a share is optional; without it, the
// garbage collector frees the memory. The methods of a nil FetchBuffer do nothing.
type FetchBuffer struct {
	shares atomic.Int32
	free   func()
}

// NewFetchBuffer returns a buffer with one share. The last [FetchBuffer.Return] calls free.
func NewFetchBuffer(free func()) *FetchBuffer { return (&FetchBuffer{free: free}).Share() }

// Share adds a share, and returns the buffer.
func (l *FetchBuffer) Share() *FetchBuffer {
	if l != nil {
		l.shares.Add(1)
	}
	return l
}

// Return releases a share. Its holder must not use keys and values from the buffer afterwards.
func (l *FetchBuffer) Return() {
	if l != nil && l.shares.Add(-1) == 0 {
		l.free()
	}
}
