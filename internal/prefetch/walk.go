// SPDX-License-Identifier: Apache-2.0

package prefetch

import "unsafe"

// A Walk asks for long memory in short steps, between which the caller does other work. If it asked for all at once, the
// processor would wait as long as for reading it. The zero Walk is at its end.
type Walk struct {
	rest []byte
	step int
}

// NewWalk returns a walk over memory in steps of so many bytes.
func NewWalk(memory []byte, step int) Walk { return Walk{memory, step} }

// Ended reports whether at most one step is left.
func (w *Walk) Ended() bool { return len(w.rest) <= w.step }

// Step asks for the next bytes. The walk has not ended.
func (w *Walk) Step() {
	forLater(unsafe.Pointer(unsafe.SliceData(w.rest)), w.step)
	w.rest = w.rest[w.step:]
}
