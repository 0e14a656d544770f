// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"time"
)

// A Session is a rule of windows that grow with activity: records of a key
// that are at most the gap apart are in one session. It follows SessionWindows of
// Kafka Streams.
type Session struct {
	gap, grace time.Duration
	graceGiven bool
}

// NewSession is a rule of sessions that end after an inactivity longer than gap,
// whole milliseconds.
func NewSession(gap time.Duration) Session { return Session{gap: gap, grace: DefaultGrace} }

// Grace is s with a grace period: a session closes when stream time passes its last
// record by gap plus grace. The default is [DefaultGrace].
func (s Session) Grace(grace time.Duration) Session {
	s.grace, s.graceGiven = grace, true
	return s
}

// GapMs is the inactivity gap in ms.
func (s Session) GapMs() int64 { return s.gap.Milliseconds() }

// GraceMs is the grace period in ms.
func (s Session) GraceMs() int64 { return s.grace.Milliseconds() }

// DefaultGraceMs is GraceMs if no grace period was given, and else 0.
func (s Session) DefaultGraceMs() int64 { return defaultMs(s.graceGiven) }

// Check returns what is wrong with the rule.
func (s Session) Check() error {
	return errors.Join(wholeMs("session gap", s.gap, 0), wholeMs("grace period", s.grace, 0))
}
