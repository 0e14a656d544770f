// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"fmt"
	"time"
)

// DefaultGrace is window.DefaultGrace.
const DefaultGrace = 2 * time.Second

// A Time is a window.TimeSpec.
type Time struct {
	size, advance, grace time.Duration
	sliding, graceGiven  bool
	calendar             calendar
}

// Tumbling implements window.Tumbling.
func Tumbling(size time.Duration) Time { return Hopping(size, size) }

// Hopping implements window.Hopping.
func Hopping(size, advance time.Duration) Time {
	return Time{size: size, advance: advance, grace: DefaultGrace}
}

// Sliding implements window.Sliding.
func Sliding(difference time.Duration) Time {
	return Time{size: difference, advance: time.Millisecond, grace: DefaultGrace, sliding: true}
}

// Grace returns s with a grace period.
func (s Time) Grace(grace time.Duration) Time {
	s.grace, s.graceGiven = grace, true
	return s
}

// IsSliding reports whether the windows are sliding windows.
func (s Time) IsSliding() bool { return s.sliding }

// Size implements window.TimeSpec.Size.
func (s Time) Size() time.Duration { return s.size }

// SizeMs is the size in ms.
func (s Time) SizeMs() int64 { return s.size.Milliseconds() }

// LengthMs is the number of ms that a window covers: SizeMs, plus 1 for a sliding window, which includes its end.
func (s Time) LengthMs() int64 {
	if s.sliding {
		return s.SizeMs() + 1
	}
	return s.SizeMs()
}

// RetentionMs is how long a window's row must stay readable, in stream time from the window's start.
func (s Time) RetentionMs() int64 {
	if s.sliding {
		return 2*s.SizeMs() + s.GraceMs()
	}
	return s.SizeMs() + s.GraceMs()
}

// AdvanceMs is the time between the starts of two windows, in ms.
func (s Time) AdvanceMs() int64 { return s.advance.Milliseconds() }

// GraceMs is the grace period in ms.
func (s Time) GraceMs() int64 { return s.grace.Milliseconds() }

// DefaultGraceMs is GraceMs if no grace period was set, and otherwise 0.
func (s Time) DefaultGraceMs() int64 { return defaultMs(s.graceGiven) }

func defaultMs(given bool) int64 {
	if given {
		return 0
	}
	return DefaultGrace.Milliseconds()
}

// Check returns an error if s is invalid.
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

// Starts returns the starts of the first and the last tumbling or hopping window that contain timestamp. Between them,
// a window starts every AdvanceMs. timestamp must not be negative, and no window starts before the epoch.
func (s Time) Starts(timestamp int64) (first, last int64) {
	advance := s.AdvanceMs()
	first = max(0, timestamp-s.SizeMs()+advance) / advance * advance
	return first, timestamp / advance * advance
}

// Slice returns the range [start, end) of the times that are in exactly the same windows as timestamp. The windows must
// not be sliding ones, and timestamp must not be negative.
func (s Time) Slice(timestamp int64) (start, end int64) {
	if s.IsCalendar() {
		return s.calendar.bounds(timestamp)
	}
	size, advance := s.SizeMs(), s.AdvanceMs()
	first, last := s.Starts(timestamp)
	if start = last; first > 0 { // the slice cannot start before the preceding window ends
		start = max(last, first+size-advance)
	}
	return start, min(last+advance, first+size)
}

// NextClose returns the first time after watermark at which a window closes. The windows must not be sliding ones.
func (s Time) NextClose(watermark int64) int64 {
	open := max(watermark-s.GraceMs(), 0)
	if s.IsCalendar() {
		_, end := s.calendar.bounds(open)
		return end + s.GraceMs()
	}
	first, _ := s.Starts(open)
	return first + s.SizeMs() + s.GraceMs()
}

// Bounds implements window.TimeSpec.Bounds.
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
