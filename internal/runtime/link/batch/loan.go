// SPDX-License-Identifier: Apache-2.0

package batch

import "sync/atomic"

// A Loan is the memory of a fetch, which its partitions share. It is used again when each has returned its share. A share
// need not be returned: the garbage collector then takes the memory. A nil Loan does nothing.
type Loan struct {
	shares atomic.Int32
	free   func()
}

// NewLoan returns the first share of a loan. The last [Loan.Return] calls free.
func NewLoan(free func()) *Loan { return (&Loan{free: free}).Share() }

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
		l.free()
	}
}
