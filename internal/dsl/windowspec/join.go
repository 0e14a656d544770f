// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"time"
)

// A Join is a window.JoinSpec.
type Join struct {
	before, after, grace time.Duration
	graceGiven           bool
}

// Within implements window.Within.
func Within(d time.Duration) Join { return Join{before: d, after: d, grace: DefaultGrace} }

// Before returns s with another bound for earlier records of the other stream.
func (s Join) Before(d time.Duration) Join {
	s.before = d
	return s
}

// After returns s with another bound for later records of the other stream.
func (s Join) After(d time.Duration) Join {
	s.after = d
	return s
}

// Grace returns s with a grace period.
func (s Join) Grace(grace time.Duration) Join {
	s.grace, s.graceGiven = grace, true
	return s
}

// BeforeMs is the bound for earlier records in ms.
func (s Join) BeforeMs() int64 { return s.before.Milliseconds() }

// AfterMs is the bound for later records in ms.
func (s Join) AfterMs() int64 { return s.after.Milliseconds() }

// GraceMs is the grace period in ms.
func (s Join) GraceMs() int64 { return s.grace.Milliseconds() }

// KeepMs is how long the join keeps a stream's records, in ms: a record stays in its store until the highest timestamp
// in the store is that far ahead of it. The result is at least 1, so that two records of the same millisecond can match
// even if the window and the grace period are both 0 ms. Kafka Streams 4.3 finds no matches with those settings.
func (s Join) KeepMs() int64 { return max(1, s.BeforeMs()+s.AfterMs()+s.GraceMs()) }

// DefaultGraceMs is the part of GraceMs that the user did not ask for: the default grace period in ms, or 0 if Grace
// was called. Callers subtract it from a store's retention, so that the store's layout does not depend on the default.
func (s Join) DefaultGraceMs() int64 { return defaultMs(s.graceGiven) }

// Check returns an error if s is invalid.
func (s Join) Check() error {
	return errors.Join(
		wholeMs("join bound before", s.before, minMs),
		wholeMs("join bound after", s.after, minMs),
		wholeMs("grace period", s.grace, 0),
		when(s.before+s.after < 0, "join bounds: %s before and %s after leave no time between them", s.before, s.after),
	)
}

// minMs is less than any duration in ms.
const minMs = -1 << 62
