// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
)

// A Timer is a timer that has fired. Its times are in ms since the Unix epoch.
type Timer[K any] struct {
	Key  K      // of the record that set the timer
	Name string // as passed to [Timers.Set]
	At   int64  // the time for which it was set
	// Timestamp is the event time to give to results. It is At for an event-time timer, and the task's stream time for a
	// wall-clock timer.
	Timestamp int64
}

// Timers are the timers of one key on one clock. The key is that of the record or the timer that is being processed. A
// key has at most one timer of each name.
//
// Timers are state: they have a changelog, move with their task, and are not limited by memory. They fire in the order
// of their times, then of their names, then of their encoded keys.
//
// The methods fail in a punctuation, which has no key, and for a null key. The operator should return their errors.
type Timers struct {
	of     plan.Timers // nil if the operator lacks the option
	option string
}

// Timers returns the event-time timers of the current key. The operator needs kstream.OnTimer.
func (pc *Context[K, V]) Timers() Timers {
	return Timers{opaque.Direct(&pc.operator).Timers, "OnTimer"}
}

// WallTimers returns the wall-clock timers of the current key. The operator needs kstream.OnWallTimer.
func (pc *Context[K, V]) WallTimers() Timers {
	return Timers{opaque.Direct(&pc.operator).WallTimers, "OnWallTimer"}
}

// Set sets the timer with the given name to a time, in ms since the Unix epoch. It replaces the earlier time, if there
// is one. A name may be any string without a zero byte.
//
// If the time has already come, the timer fires after the current record. A timer's function can only set later timers
// on its own clock: an earlier time counts as 1 ms after [Timer.At]. Once a run finishes, the timers that such a
// function sets are dropped and counted, because a timer that repeats would never let the run end.
func (t Timers) Set(name string, at int64) error {
	if t.of == nil {
		return t.missing()
	}
	return t.of.Set(name, at)
}

// Cancel removes the timer with the given name, if there is one.
func (t Timers) Cancel(name string) error {
	if t.of == nil {
		return t.missing()
	}
	return t.of.Cancel(name)
}

// Get returns the time of the timer with the given name. ok is false if it is not set, or has fired.
func (t Timers) Get(name string) (at int64, ok bool, err error) {
	if t.of == nil {
		return 0, false, t.missing()
	}
	return t.of.Get(name)
}

func (t Timers) missing() error {
	return fmt.Errorf("the processor has no function for these timers: pass kstream.%s(f) to it, next to its stores", t.option)
}
