// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"errors"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/window"
)

// An Option is an option of [Detect] and its variants.
type Option interface{ apply(o *settings) }

type settings struct {
	lateness int64 // ms
	lenient  bool  // lateness is the default
	late     any   // func(*kstream.KStream[K, V])
	limit    int   // 0 means defaultLimit
	drop     bool
	drains   []drain
	expired  bool
}

func settingsOf(options []Option) settings {
	o := settings{lateness: window.DefaultGrace.Milliseconds(), lenient: true}
	for _, opt := range options {
		opt.apply(&o)
	}
	return o
}

type lateness time.Duration

func (l lateness) apply(o *settings) { o.lateness, o.lenient = time.Duration(l).Milliseconds(), false }

// Lateness sets how long events wait for out-of-order events, in event time. An event that is more than d behind the
// watermark is late. With 0, each event is matched when it arrives, and is late only if it is earlier than the last
// event of its key.
//
// Default: events wait for 2 s, or until the input pauses for that long. An event that is further behind is treated as
// with 0.
func Lateness(d time.Duration) Option { return lateness(d) }

type limit int

func (l limit) apply(o *settings) { o.limit = max(int(l), 0) }

// Limit keeps only the n newest partial matches per pattern and key. Older ones are dropped and counted. Each event is
// compared with all partial matches of its key, so the limit also bounds the cost of an event. Default: none are
// dropped; see [ErrTooManyMatches].
func Limit(n int) Option { return limit(n) }

// defaultLimit is the most partial matches without a Limit.
const defaultLimit = 10_000

// ErrTooManyMatches is the error for an event that would give its key more than 10,000 partial matches of a pattern, if
// there is no [Limit]. The error policy handles it, and the partial matches are unchanged.
var ErrTooManyMatches = errors.New("the key would have more than 10,000 partial matches: shorten Within or narrow the conditions, " +
	"or give the detection a cep.Limit, beyond which the oldest are dropped")

type late struct{ use any }

func (l late) apply(o *settings) { o.late = l.use }

// Late adds a side output for late records: use is called with their stream. K and V must be the types of the input.
// Default: late records are dropped and counted.
func Late[K, V any](use func(late *kstream.KStream[K, V])) Option { return late{use} }

type dropChanged struct{}

func (dropChanged) apply(o *settings) { o.drop = true }

// DropChanged discards the stored partial matches of a pattern that has since been changed or removed. Default: they
// stop the application.
func DropChanged() Option { return dropChanged{} }

// A drain is a pattern that only finishes its existing partial matches.
type drain struct {
	name    string
	pattern any // Pattern[V]
}

func (e drain) apply(o *settings) { o.drains = append(o.drains, e) }

// Drain lets the stored partial matches of a changed or removed pattern finish, without starting new ones. was is the
// old pattern. name is the name that was passed to [Detect], or the pattern's name in [DetectAll]. Default: such
// partial matches stop the application.
func Drain[T any](name string, was Pattern[T]) Option { return drain{name, was} }

type withExpired struct{}

func (withExpired) apply(o *settings) { o.expired = true }
