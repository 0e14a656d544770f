// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"fmt"
	"time"
)

// DefaultGrace is the grace period of time windows, sessions and joins of two streams that are given none. It covers
// the disorder that batching, retries and the clocks of ordinary producers cause.
const DefaultGrace = 2 * time.Second

// A Time is a rule of windows of time: aligned to the epoch, as TimeWindows of
// Kafka Streams are, to the records, as its SlidingWindows are, or to a calendar.
type Time struct {
	size, advance, grace time.Duration
	sliding, graceGiven  bool
	calendar             calendar
}

// Tumbling is a rule of windows that follow each other without a gap: a record is
// in one. The size is whole milliseconds, at least one.
func Tumbling(size time.Duration) Time { return Hopping(size, size) }

// Hopping is a rule of windows of the given size that begin every advance, which
// is at most size: a record is in size/advance of them.
func Hopping(size, advance time.Duration) Time {
	return Time{size: size, advance: advance, grace: DefaultGrace}
}

// Sliding is a rule of windows that begin and end with records: each holds the
// records of a key that are at most difference apart, so that there is one for every
// set of such records. Both its bounds, which difference lies between, are in a
// window; it closes when stream time has passed its end plus grace. The difference is
// whole milliseconds, and may be none. Records with a null value are dropped. It
// follows SlidingWindows of Kafka Streams (KIP-450).
func Sliding(difference time.Duration) Time {
	return Time{size: difference, advance: time.Millisecond, grace: DefaultGrace, sliding: true}
}

// Grace is s with a grace period: a window closes when stream time reaches its end
// plus grace, and takes late records until then. The default is [DefaultGrace];
// with 0 a window closes at its end.
func (s Time) Grace(grace time.Duration) Time {
	s.grace, s.graceGiven = grace, true
	return s
}

// IsSliding tells whether windows begin and end with records.
func (s Time) IsSliding() bool { return s.sliding }

// Size is the size of the windows: what their ends are after their starts. Of sliding
// windows it is the difference. Of calendar windows it is 1, 7 or 31 times 24 hours, and
// [Time.Bounds] tells where one ends.
func (s Time) Size() time.Duration { return s.size }

// SizeMs is the size in ms.
func (s Time) SizeMs() int64 { return s.size.Milliseconds() }

// LengthMs is how many ms a window holds: SizeMs, and one more for a sliding one,
// whose end is in it.
func (s Time) LengthMs() int64 {
	if s.sliding {
		return s.SizeMs() + 1
	}
	return s.SizeMs()
}

// RetentionMs is how long after its start a window's row is looked at, by stream time.
func (s Time) RetentionMs() int64 {
	if s.sliding {
		return 2*s.SizeMs() + s.GraceMs()
	}
	return s.SizeMs() + s.GraceMs()
}

// AdvanceMs is the distance of the windows' starts in ms.
func (s Time) AdvanceMs() int64 { return s.advance.Milliseconds() }

// GraceMs is the grace period in ms.
func (s Time) GraceMs() int64 { return s.grace.Milliseconds() }

// DefaultGraceMs is GraceMs if no grace period was given, and else 0.
func (s Time) DefaultGraceMs() int64 { return defaultMs(s.graceGiven) }

func defaultMs(given bool) int64 {
	if given {
		return 0
	}
	return DefaultGrace.Milliseconds()
}

// Check returns what is wrong with the rule.
func (s Time) Check() error {
	if s.sliding {
		return errors.Join(wholeMs("time difference", s.size, 0), wholeMs("grace period", s.grace, 0))
	}
	return errors.Join(
		s.calendar.check(),
		wholeMs("window size", s.size, 1),
		wholeMs("window advance", s.advance, 1),
		wholeMs("grace period", s.grace, 0),
		when(s.advance > s.size, "window advance %s is longer than the size %s: records would fall between windows", s.advance, s.size),
	)
}

// Starts gives, for tumbling and hopping windows, the start of the first window that
// holds timestamp, which is not negative, and that of the last; between them there is one every AdvanceMs.
// A window never starts before the epoch.
func (s Time) Starts(timestamp int64) (first, last int64) {
	advance := s.AdvanceMs()
	first = max(0, timestamp-s.SizeMs()+advance) / advance * advance
	return first, timestamp / advance * advance
}

// Bounds returns the start and the end of the last window that holds timestamp, which is not
// negative. A window never starts before the epoch.
func (s Time) Bounds(timestamp int64) (start, end int64) {
	if s.IsCalendar() {
		return s.calendar.bounds(timestamp)
	}
	_, start = s.Starts(timestamp)
	return start, start + s.SizeMs()
}

func wholeMs(what string, d time.Duration, least int64) error {
	return errors.Join(
		when(d%time.Millisecond != 0, "%s %s is not a whole number of milliseconds", what, d),
		when(d.Milliseconds() < least, "%s %s is less than %d ms", what, d, least),
	)
}

func when(wrong bool, format string, args ...any) error {
	if !wrong {
		return nil
	}
	return fmt.Errorf(format, args...)
}
