// SPDX-License-Identifier: Apache-2.0

package window

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// DefaultGrace is the grace period of time windows, sessions and stream-stream joins that do not set one: 2 s. It
// covers the out-of-order records that batching, retries and the clocks of ordinary producers cause.
const DefaultGrace = windowspec.DefaultGrace

// A TimeSpec defines time windows. They are aligned to the Unix epoch ([Tumbling], [Hopping]), to the records
// ([Sliding]), or to a calendar ([Days], [Weeks], [Months]).
type TimeSpec windowspec.Time

// Tumbling defines windows of a fixed size without gaps or overlaps: each record is in one window. The size must be a
// whole number of milliseconds, at least 1.
func Tumbling(size time.Duration) TimeSpec { return Hopping(size, size) }

// Hopping defines windows of a fixed size whose starts are advance apart. Each record is in size/advance windows. The
// advance must not exceed the size. Hopping matches TimeWindows of Kafka Streams.
func Hopping(size, advance time.Duration) TimeSpec {
	return TimeSpec(windowspec.Hopping(size, advance))
}

// Sliding defines windows whose bounds depend on the records: there is one window for each distinct set of records of a
// key that are at most difference apart. difference must be a whole number of milliseconds, and may be 0.
//
// A sliding window includes both its start and its end, and closes when stream time has passed its end plus the grace
// period. Records with a null value are dropped. It matches SlidingWindows of Kafka Streams (KIP-450).
func Sliding(difference time.Duration) TimeSpec { return TimeSpec(windowspec.Sliding(difference)) }

// Grace returns s with a grace period. A window accepts out-of-order records until stream time reaches its end plus
// grace, and then closes. With 0 it closes at its end. Default: [DefaultGrace].
func (s TimeSpec) Grace(grace time.Duration) TimeSpec {
	return TimeSpec(windowspec.Time(s).Grace(grace))
}

// Size returns the time from the start of a window to its end. For sliding windows that is the difference. For calendar
// windows it is 1, 7 or 31 times 24 hours; [TimeSpec.Bounds] returns the real end.
func (s TimeSpec) Size() time.Duration { return windowspec.Time(s).Size() }

// Bounds returns the start and the end of the last window that contains timestamp. All three are milliseconds since the
// Unix epoch. timestamp must not be negative, and no window starts before the epoch.
func (s TimeSpec) Bounds(timestamp int64) (start, end int64) {
	return windowspec.Time(s).Bounds(timestamp)
}

// Check returns an error if s is invalid. A topology that uses s reports the same error.
func (s TimeSpec) Check() error { return windowspec.Time(s).Check() }
