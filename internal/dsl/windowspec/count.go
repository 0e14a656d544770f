// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// maxCount bounds the records of a count window.
const maxCount = math.MaxInt32

// A Count is a window.CountSpec.
type Count struct {
	size, every int
	orAfter     time.Duration
	timed       bool
}

// NewCount implements window.Count.
func NewCount(n int) Count { return Count{size: n, every: n} }

// Every returns s with a window starting every m records.
func (s Count) Every(m int) Count {
	s.every = m
	return s
}

// OrAfter returns s with a timeout.
func (s Count) OrAfter(d time.Duration) Count {
	s.orAfter, s.timed = d, true
	return s
}

// Size is the number of records of a full window.
func (s Count) Size() int64 { return int64(s.size) }

// Step is the number of records from the start of a window to the start of the next.
func (s Count) Step() int64 { return int64(s.every) }

// OrAfterMs is the timeout in ms, or 0 for none.
func (s Count) OrAfterMs() int64 { return s.orAfter.Milliseconds() }

// Pane is the greatest common divisor of Size and Step: every window consists of whole panes of that many records.
func (s Count) Pane() int64 {
	a, b := s.Size(), s.Step()
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// String returns the Go expression that creates s.
func (s Count) String() string {
	text := fmt.Sprintf("window.Count(%d)", s.size)
	if s.every != s.size {
		text += fmt.Sprintf(".Every(%d)", s.every)
	}
	if s.timed {
		text += fmt.Sprintf(".OrAfter(%s)", s.orAfter)
	}
	return text
}

// Check returns an error if s is invalid.
func (s Count) Check() error {
	errs := []error{
		when(s.size < 1 || s.size > maxCount, "count window of %d records: the size must be from 1 to %d", s.size, maxCount),
		when(s.every < 1, "count window every %d records: at least 1 is needed", s.every),
		when(s.every > s.size && s.size > 0, "count window every %d records is more than its size of %d: records would fall between windows", s.every, s.size),
	}
	if s.timed {
		errs = append(errs, wholeMs("time of a count window", s.orAfter, 1))
	}
	return errors.Join(errs...)
}
