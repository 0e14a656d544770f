// SPDX-License-Identifier: Apache-2.0

//go:build !race

package socket

import (
	"math"
	"sync/atomic"
	"syscall"
	"time"
)

// The runtime's monitor preempts goroutines. Once the process is idle, it sleeps until the next timer is due, or until a
// system call that the runtime is told of.

// WakeMonitor wakes the runtime's monitor if it sleeps, by the cheapest call that the runtime is told of.
func WakeMonitor() { _, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) }

// alarmTime is the runtime's time slice: the monitor preempts nothing sooner.
const alarmTime = 10 * time.Millisecond

var (
	alarmSet atomic.Bool
	alarm    = time.AfterFunc(math.MaxInt64, func() { alarmSet.Store(false) })
)

// alertMonitor has the monitor look at the process within alarmTime. One wake-up serves all calls in that time.
func alertMonitor() {
	if !alarmSet.Load() && !alarmSet.Swap(true) {
		alarm.Reset(alarmTime)
		WakeMonitor() // it learns of the timer only when it goes to sleep again
	}
}
