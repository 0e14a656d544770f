// SPDX-License-Identifier: Apache-2.0

package window

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// A JoinSpec defines the window of a stream-stream join: a record matches the records of the other stream that are at
// most Before earlier and at most After later. It matches JoinWindows of Kafka Streams.
type JoinSpec windowspec.Join

// Within matches records that are at most d apart. d must be a whole number of milliseconds.
func Within(d time.Duration) JoinSpec { return JoinSpec(windowspec.Within(d)) }

// Before returns s with a limit on how much earlier a record of the other stream may be. With a negative d, that record
// must be at least -d later. Default: the argument of [Within].
func (s JoinSpec) Before(d time.Duration) JoinSpec { return JoinSpec(windowspec.Join(s).Before(d)) }

// After returns s with a limit on how much later a record of the other stream may be. With a negative d, that record
// must be at least -d earlier. Default: the argument of [Within].
func (s JoinSpec) After(d time.Duration) JoinSpec { return JoinSpec(windowspec.Join(s).After(d)) }

// Grace returns s with a grace period. The join keeps records that much longer for out-of-order matches, and a left or
// outer join waits that much longer before it emits an unmatched record. Default: [DefaultGrace].
func (s JoinSpec) Grace(grace time.Duration) JoinSpec {
	return JoinSpec(windowspec.Join(s).Grace(grace))
}

// Check returns an error if s is invalid. A topology that uses s reports the same error.
func (s JoinSpec) Check() error { return windowspec.Join(s).Check() }
