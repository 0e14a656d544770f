// SPDX-License-Identifier: Apache-2.0

package accumulator

import "sync/atomic"

// An AckGroup implements a producer's barrier: a callback that runs once all earlier records are acknowledged. It
// counts the unacknowledged batches, or other units, that were appended between two barriers. The count is one too high
// until End is called, so that it cannot reach zero earlier.
type AckGroup struct {
	left atomic.Int64
	done func()
}

// NewAckGroup returns the group for the records up to the first barrier.
func NewAckGroup() *AckGroup {
	f := &AckGroup{}
	f.left.Store(1)
	return f
}

// Add counts a batch.
func (f *AckGroup) Add() { f.left.Add(1) }

// Done reports that a counted batch is acknowledged or dropped.
func (f *AckGroup) Done() {
	if f.left.Add(-1) == 0 {
		f.done()
	}
}

// End sets a barrier. The function done is called once all batches before the barrier are acknowledged or dropped. End
// returns the group for later batches, which completes after this one.
func (f *AckGroup) End(done func()) *AckGroup {
	next := NewAckGroup()
	next.Add()
	f.done = func() {
		done()
		next.Done()
	}
	f.Done()
	return next
}
