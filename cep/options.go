// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"errors"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/window"
)

// An Option is an option of a detection.
type Option interface{ apply(o *settings) }

type settings struct {
	lateness int64 // ms
	lenient  bool  // lateness is the default
	late     any   // func(*kstream.KStream[K, V])
	limit    int   // 0: defaultLimit
	drop     bool
	ending   []ending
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

// Lateness has events wait so long, by the times of the records, for earlier ones. An event that is more than d
// behind the watermark is late. With 0 each event is taken as it comes, and is late only if it is earlier than the last
// event of its key.
//
// By default events wait for 2 s, or until the input pauses for as long. An older event is taken as with 0.
func Lateness(d time.Duration) Option { return lateness(d) }

type limit int

func (l limit) apply(o *settings) { o.limit = max(int(l), 0) }

// Limit keeps the n latest partial matches of a pattern in a key: those that began first are dropped, and counted.
// Without it none is dropped, see [ErrTooManyMatches]. Each event of a key is compared with all its partial matches.
func Limit(n int) Option { return limit(n) }

// defaultLimit is that of a detection without one.
const defaultLimit = 10_000

// ErrTooManyMatches is the failure of an event that would give its key more than 10,000 partial matches of a pattern, in
// a detection without a [Limit]. It meets the error policy, and the partial matches stay as they were.
var ErrTooManyMatches = errors.New("the key would have more than 10,000 partial matches: shorten Within or narrow the conditions, " +
	"or give the detection a cep.Limit, beyond which the oldest are dropped")

type late struct{ use any }

func (l late) apply(o *settings) { o.late = l.use }

// Late gives the records that come too late as a stream, instead of dropping them.
func Late[K, V any](use func(late *kstream.KStream[K, V])) Option { return late{use} }

type dropChanged struct{}

func (dropChanged) apply(o *settings) { o.drop = true }

// DropChanged lets partial matches go that another pattern has begun: one that was changed or removed
// since. Without it they end the application.
func DropChanged() Option { return dropChanged{} }

// An ending is a pattern that finishes what it has begun.
type ending struct {
	name    string
	pattern any // Pattern[V]
}

func (e ending) apply(o *settings) { o.ending = append(o.ending, e) }

// Drain has the partial matches go on of a pattern that was changed or removed: was is what it was.
// No new ones begin. The name is that of the detection, or of the pattern in [DetectAll].
func Drain[T any](name string, was Pattern[T]) Option { return ending{name, was} }

type withExpired struct{}

func (withExpired) apply(o *settings) { o.expired = true }
