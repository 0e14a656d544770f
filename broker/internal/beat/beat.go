// SPDX-License-Identifier: Apache-2.0

// Package beat aligns the periodic timers of a process so that they fire together.
//
// A timer that fires in an idle Go process wakes three threads: the network poller sleeps in whole milliseconds, and
// the runtime's sysmon polls every 20 us until the timer has run. The wake-ups cost far more than a typical periodic
// task. Timers that fire together share the cost.
package beat

import "time"

// Period is the interval for tasks that can choose their own. It equals the default interval of a controller's
// heartbeats.
const Period = 300 * time.Millisecond

var start = time.Now()

// Until returns the time until the next multiple of period, counted from the start of the process. The result is above
// 0 and at most period.
func Until(period time.Duration) time.Duration {
	past := time.Since(start) % period
	if past < 0 { // the clock of a synctest bubble is before the start
		return -past
	}
	return period - past
}
