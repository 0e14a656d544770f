// SPDX-License-Identifier: Apache-2.0

package accumulator

import "time"

const (
	minWindow = 128 << 10
	// windowTime is how long a throttled producer may need to send its queued bytes.
	windowTime = 2 * time.Second
	// throttleMemory is how long after the end of its throttle time a producer still counts as throttled.
	throttleMemory = 30 * time.Second
)

// A Window limits a producer's unacknowledged bytes, like TCP's congestion window. Without it, a producer under a
// broker quota could queue so much that sending takes minutes, and its transactions would time out repeatedly. The
// window starts small, and grows with each acknowledgement as long as at least a quarter of it is in use. While brokers
// throttle the producer, the size follows the rate of acknowledgements. The zero value is the window of a new producer.
type Window struct {
	size, used     int64
	acked          time.Time
	throttledUntil time.Time
}

// Add counts n bytes that were appended.
func (w *Window) Add(n int64) { w.used += n }

// Full reports whether the producer should get no more records.
func (w *Window) Full() bool { return w.used >= max(w.size, minWindow) }

// Throttled notes the throttle time of a response.
func (w *Window) Throttled(now time.Time, d time.Duration) {
	w.throttledUntil = now.Add(d + throttleMemory)
}

// Remove counts n bytes that were acknowledged or dropped.
func (w *Window) Remove(now time.Time, n int64) {
	if w.size = max(w.size, minWindow); w.used >= w.size/4 {
		w.size += n
	}
	if now.Before(w.throttledUntil) { // converges to the bytes acknowledged in windowTime
		w.size = int64(float64(w.size) / (1 + float64(now.Sub(w.acked))/float64(windowTime)))
	}
	w.used, w.acked = w.used-n, now
}
