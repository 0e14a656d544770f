// SPDX-License-Identifier: Apache-2.0

package accumulator

import "time"

const (
	leastWindow = 128 << 10
	// windowTime is how long a throttled lane may need to send what it has.
	windowTime = 2 * time.Second
	// throttleMemory is for how long after its throttle time a lane counts as throttled.
	throttleMemory = 30 * time.Second
)

// A Window says how many unacknowledged bytes a lane should have. Under a quota, a lane that took all that memory
// allows would need minutes to send it: its transactions would time out, again and again. The window starts small
// and grows with each acknowledgement while it is in use, like TCP's. While brokers throttle the lane, it follows
// the rate of acknowledgements. The zero value is that of a new lane.
type Window struct {
	size, used     int64
	acked          time.Time
	throttledUntil time.Time
}

// Add counts n bytes that were appended.
func (w *Window) Add(n int64) { w.used += n }

// Full reports whether the lane should get no more records.
func (w *Window) Full() bool { return w.used >= max(w.size, leastWindow) }

// Throttled notes the throttle time of a response.
func (w *Window) Throttled(now time.Time, d time.Duration) {
	w.throttledUntil = now.Add(d + throttleMemory)
}

// Remove counts n bytes that were acknowledged or dropped.
func (w *Window) Remove(now time.Time, n int64) {
	if w.size = max(w.size, leastWindow); w.used >= w.size/4 {
		w.size += n
	}
	if now.Before(w.throttledUntil) { // this settles at windowTime's worth of acknowledgements
		w.size = int64(float64(w.size) / (1 + float64(now.Sub(w.acked))/float64(windowTime)))
	}
	w.used, w.acked = w.used-n, now
}
