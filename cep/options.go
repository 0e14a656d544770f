// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"errors"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/window"
)

// An Option configures [Detect] and its variants, for any event type. It is assignable to every [OptionFor].
type Option = func(*settings)

// An OptionFor is an option of a detection over events of type V. Pass any [Option], or an option that depends on V:
// [Late] or [Drain]. If such an option has another event type than the stream, the call does not compile.
type OptionFor[V any] func(*settings)

type settings struct {
	lateness int64 // ms
	lenient  bool  // Lateness was not given, so the default applies
	late     any   // func(*kstream.KStream[K, V])
	limit    int   // 0 means defaultLimit
	drop     bool
	drains   []drain
	expired  bool
}

func settingsOf[O ~Option](options []O) settings {
	o := settings{lateness: window.DefaultGrace.Milliseconds(), lenient: true}
	for _, opt := range options {
		opt(&o)
	}
	return o
}

// Lateness sets how long events wait for out-of-order events, in event time. An event that is more than d behind the
// watermark is late. If d is 0, each event is matched when it arrives, and is late only if it is earlier than the last
// event of its key.
//
// Default: events wait for 2 s of event time, or until the input pauses for 2 s. An event that is more than 2 s behind
// the watermark is matched when it arrives, as if d were 0.
func Lateness(d time.Duration) Option {
	return func(o *settings) { o.lateness, o.lenient = d.Milliseconds(), false }
}

// Limit keeps only the n newest partial matches per pattern and key. Older ones are dropped and counted. Each event is
// compared with all partial matches of its key, so the limit also bounds the cost of an event. Default: none are
// dropped; see [ErrTooManyMatches].
func Limit(n int) Option {
	return func(o *settings) { o.limit = max(n, 0) }
}

// defaultLimit is the most partial matches without a Limit.
const defaultLimit = 10_000

// ErrTooManyMatches is the error for an event that would give its key more than 10,000 partial matches of a pattern, if
// there is no [Limit]. The error policy handles it, and the partial matches are unchanged.
var ErrTooManyMatches = errors.New("the key would have more than 10,000 partial matches: shorten Within or narrow the conditions, " +
	"or give the detection a cep.Limit, beyond which the oldest are dropped")

// Late adds a side output for late records, and passes that stream to the given function. Default: late records are
// dropped and counted.
//
// K must be the input's key type. The compiler checks only V, so another key type is an error of the topology.
func Late[K, V any](use func(late *kstream.KStream[K, V])) OptionFor[V] {
	return func(o *settings) { o.late = use }
}

// DropChanged discards the stored partial matches of a pattern that has since been changed or removed. Default: such
// partial matches stop the application.
func DropChanged() Option {
	return func(o *settings) { o.drop = true }
}

// A drain is a pattern that only finishes its existing partial matches.
type drain struct {
	name    string
	pattern any // Pattern[V]
}

// Drain lets the stored partial matches of a changed or removed pattern finish, without starting new ones. Its
// arguments are the old pattern and the name that it had in [Detect] or [DetectAll]. Default: such partial matches stop
// the application.
func Drain[T any](name string, was Pattern[T]) OptionFor[T] {
	return func(o *settings) { o.drains = append(o.drains, drain{name, was}) }
}

func withExpired(o *settings) { o.expired = true }
