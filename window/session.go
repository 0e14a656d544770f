// SPDX-License-Identifier: Apache-2.0

package window

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// A SessionSpec defines session windows: records of a key that are at most the gap apart belong to one session. It
// matches SessionWindows of Kafka Streams.
type SessionSpec windowspec.Session

// Session defines sessions that end after an inactivity longer than gap, which must be a whole number of milliseconds.
func Session(gap time.Duration) SessionSpec { return SessionSpec(windowspec.NewSession(gap)) }

// Grace returns s with a grace period. A session closes when stream time passes its last record by the gap plus grace.
// Default: [DefaultGrace].
func (s SessionSpec) Grace(grace time.Duration) SessionSpec {
	return SessionSpec(windowspec.Session(s).Grace(grace))
}

// Check returns an error if s is invalid. A topology that uses s reports the same error.
func (s SessionSpec) Check() error { return windowspec.Session(s).Check() }
