// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"time"
)

// A Session is a window.SessionSpec.
type Session struct {
	gap, grace time.Duration
	graceGiven bool
}

// NewSession implements window.Session.
func NewSession(gap time.Duration) Session { return Session{gap: gap, grace: DefaultGrace} }

// Grace returns s with a grace period.
func (s Session) Grace(grace time.Duration) Session {
	s.grace, s.graceGiven = grace, true
	return s
}

// GapMs is the inactivity gap in ms.
func (s Session) GapMs() int64 { return s.gap.Milliseconds() }

// GraceMs is the grace period in ms.
func (s Session) GraceMs() int64 { return s.grace.Milliseconds() }

// DefaultGraceMs is GraceMs if no grace period was set, and otherwise 0.
func (s Session) DefaultGraceMs() int64 { return defaultMs(s.graceGiven) }

// Check returns an error if s is invalid.
func (s Session) Check() error {
	return errors.Join(wholeMs("session gap", s.gap, 0), wholeMs("grace period", s.grace, 0))
}
