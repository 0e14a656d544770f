// SPDX-License-Identifier: Apache-2.0

package batch

import "sync/atomic"

// A FetchBuffer is the memory of a fetch, which its partitions share. It is used again when each has returned its share. A share
// need not be returned: the garbage collector then takes the memory. A nil Loan does nothing.
type FetchBuffer struct {
	shares atomic.Int32
	free   func()
}

// NewFetchBuffer returns the first share of a loan. The last [Loan.Return] calls free.
func NewFetchBuffer(free func()) *FetchBuffer { return (&FetchBuffer{free: free}).Share() }

// Share returns one more share.
func (l *FetchBuffer) Share() *FetchBuffer {
	if l != nil {
		l.shares.Add(1)
	}
	return l
}

// Return says that the engine has no more use for the keys and values of a share.
func (l *FetchBuffer) Return() {
	if l != nil && l.shares.Add(-1) == 0 {
		l.free()
	}
}
