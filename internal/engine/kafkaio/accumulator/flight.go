// SPDX-License-Identifier: Apache-2.0

package accumulator

import "sync/atomic"

// A Flight is what is appended between two barriers: it counts the batches, or other units, that
// are not acknowledged yet. It holds one count itself until End.
type Flight struct {
	left atomic.Int64
	done func()
}

// NewFlight makes the flight of what is appended up to the first barrier.
func NewFlight() *Flight {
	f := &Flight{}
	f.left.Store(1)
	return f
}

// Add counts a batch.
func (f *Flight) Add() { f.left.Add(1) }

// Done ends a batch that was counted: it is acknowledged, or dropped.
func (f *Flight) Done() {
	if f.left.Add(-1) == 0 {
		f.done()
	}
}

// End sets a barrier: done is called when all that was appended before it is done. It returns the flight
// of what is appended from now on, which ends after this one.
func (f *Flight) End(done func()) *Flight {
	next := NewFlight()
	next.Add()
	f.done = func() {
		done()
		next.Done()
	}
	f.Done()
	return next
}
