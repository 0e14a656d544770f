// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A wallClock holds the wall-clock time that the task was last given, and the limits on timestamps that follow from it.
// A task never reads the system clock. All times are in ms since the Unix epoch.
type wallClock struct {
	now     int64
	latest  int64 // a record with a later time fails
	trusted int64 // a later time is taken to come from a producer with a wrong clock

	maxAhead  int64 // see [Config].MaxAhead
	simulated bool  // the time is not real, and the task's owner orders the records itself: see [Config].Instant
}

// trusts reports whether the time of an order key is plausible. The key of a timer always is: timers fire ahead of the
// wall clock only when a run finishes.
func (wc *wallClock) trusts(k *order.Key) bool { return k.Time <= wc.trusted || k.IsDue() }

// set updates the task's wall-clock time, which never goes back, and the limits derived from it.
func (wc *wallClock) set(now int64) {
	wc.now = max(wc.now, now)
	wc.latest, wc.trusted = plan.LastTime, plan.LastTime
	if !wc.simulated && wc.now > 0 {
		wc.trusted = wc.now + plan.MostAheadMs
	}
	if wc.maxAhead > 0 {
		wc.latest = min(wc.latest, wc.now+wc.maxAhead)
		wc.trusted = min(wc.trusted, wc.latest)
	}
}
