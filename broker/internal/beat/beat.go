// SPDX-License-Identifier: Apache-2.0

// Package beat makes the periodic chores of a process fall due together.
//
// A timer that wakes an idle Go process wakes three threads. The poller sleeps in whole milliseconds, and the runtime's
// monitor looks every 20 us until the timer has run. That costs far more than a chore. Timers that are due together
// share the cost.
package beat

import "time"

// Period is for chores that may choose theirs. It is the time between a controller's heartbeats by default.
const Period = 300 * time.Millisecond

var start = time.Now()

// Until returns the time to the next multiple of period since the start of the process: above 0, and period at most.
func Until(period time.Duration) time.Duration {
	past := time.Since(start) % period
	if past < 0 { // the clock of a synctest bubble is before the start
		return -past
	}
	return period - past
}
