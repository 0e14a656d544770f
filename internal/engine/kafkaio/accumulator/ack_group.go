// SPDX-License-Identifier: Apache-2.0

package accumulator

import "sync/atomic"

// An AckGroup counts the unacknowledged batches, or other units, that were appended between two barriers. It holds one
// extra count until End.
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

// End sets a barrier: done is called once all batches before it are done. End returns the group for later batches,
// which completes after this one.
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
