// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"sync"
)

// A State is a stage in the lifecycle of an App.
//
//	Created -> Rebalancing <-> Running -> Closing -> Closed
//	              ^               |           \
//	              v               v            -> Failed
//	            WaitingForBroker (from any but the last three, and back)
type State int32

// The states of an App.
const (
	Created          State = iota // not connected yet
	WaitingForBroker              // no broker can be reached
	Rebalancing                   // joining the group or restoring tasks; other tasks may be running
	Running                       // all tasks of this instance run
	Closing                       // committing, releasing, leaving
	Closed                        // closed on request
	Failed                        // closed by an error: see App.Err
)

// String returns the state's name.
func (s State) String() string {
	names := [...]string{"created", "waiting for the broker", "rebalancing", "running", "closing", "closed", "failed"}
	if s < 0 || int(s) >= len(names) {
		return fmt.Sprintf("State(%d)", int32(s))
	}
	return names[s]
}

// lifecycle holds the State. Its method run passes each change of the State to the listener, in order.
type lifecycle struct {
	listener func(State)

	mu      sync.Mutex
	state   State
	pending []State       // not yet handed to the listener
	wake    chan struct{} // capacity 1: pending or ended has changed
	ended   bool
}

func newLifecycle(listener func(State)) *lifecycle {
	return &lifecycle{listener: listener, wake: make(chan struct{}, 1)}
}

func (l *lifecycle) get() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

func (l *lifecycle) set(s State) {
	l.mu.Lock()
	if l.state != s {
		l.state = s
		l.pending = append(l.pending, s)
	}
	l.mu.Unlock()
	signal(l.wake)
}

// end makes run return once the listener has received all changes.
func (l *lifecycle) end() {
	l.mu.Lock()
	l.ended = true
	l.mu.Unlock()
	signal(l.wake)
}

func (l *lifecycle) run() {
	for range l.wake {
		l.mu.Lock()
		pending, ended := l.pending, l.ended
		l.pending = nil
		l.mu.Unlock()
		for _, s := range pending {
			if l.listener != nil {
				l.listener(s)
			}
		}
		if ended {
			return
		}
	}
}

// signal wakes the receiver of a channel of capacity 1, now or at its next receive. It never blocks.
func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
