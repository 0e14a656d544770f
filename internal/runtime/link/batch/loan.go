// SPDX-License-Identifier: Apache-2.0

package batch

import "sync/atomic"

// A Loan is the memory of a fetch, which its partitions share. It is used again when each has returned its share, unless
// it has become one of the [Gifts]. A share need not be returned: the garbage collector then takes the memory. A nil Loan
// does nothing.
type Loan struct {
	shares atomic.Int32
	packed *Loan // a share of the fetch that was decompressed into this memory

	// These change under the lock of Gifts, while the caller has a share.
	given bool
	free  func()

	// These do not change once other goroutines have shares.
	memory [][]byte       // its allocations
	topics map[string]int // bytes of the fetch that each has; nil: it is no fetch, or its allocation is unknown
}

// NewLoan returns the first share of a loan. memory is the allocation that has the fetch, or nil if that is unknown.
// The last [Loan.Return] calls free.
func NewLoan(memory []byte, free func()) *Loan {
	l := &Loan{free: free}
	if len(memory) > 0 {
		l.memory, l.topics = [][]byte{memory}, map[string]int{}
	}
	return l.Share()
}

// ShareOf is Share for so many bytes of a topic. Only the goroutine that has made the loan may call it.
func (l *Loan) ShareOf(topic string, bytes int) *Loan {
	if l != nil && l.topics != nil {
		l.topics[topic] += bytes
	}
	return l.Share()
}

// Share returns one more share.
func (l *Loan) Share() *Loan {
	if l != nil {
		l.shares.Add(1)
	}
	return l
}

// Return says that the engine has no more use for the keys and values of a share.
func (l *Loan) Return() {
	if l != nil && l.shares.Add(-1) == 0 {
		l.packed.Return()
		l.free()
	}
}
