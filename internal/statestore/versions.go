// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/opt"
)

// A Past defines the store that holds the earlier values of a versioned store.
type Past struct {
	name         string
	keys, values Codec
	history      time.Duration
}

// Name is the name of the store.
func (h Past) Name() string { return h.name + "-history" }

// History is how long earlier values are kept.
func (h Past) History() time.Duration { return h.history }

// PastOf returns the handle of the earlier values of the versioned store called name.
func PastOf(name string, keys, values Codec, history time.Duration) Past {
	return Past{name, keys, values, history}
}

// Open makes the store on base.
func (h Past) Open(base BackingStore, opt Options) Core { return openPast(h, base, opt) }

// A VersionedStore holds the latest value of each key, and its earlier values for the duration of the history. Values
// may be put in any order of time. The history is measured back from the highest timestamp seen. A value from before
// the history is rejected, even if its key has no later value. The store belongs to one worker.
type VersionedStore[K, V any] struct {
	c *VersionedCore
	// Scratch values, passed to c by pointer.
	key        K
	value, old V
}

// VersionsIn returns a versioned store built from two stores. The first holds the latest values. The second holds the
// earlier ones, and is opened by [Past.Open]. The callback, if not nil, is called for each rejected value, with the
// number of ms by which the value is too old.
func VersionsIn[K, V any](latest, past Core, refused func(by int64)) *VersionedStore[K, V] {
	c := NewVersionedCore(latest, past, refused)
	if !c.latest.has(reflect.TypeFor[K](), reflect.TypeFor[V]()) {
		panic(otherTypes(latest))
	}
	return &VersionedStore[K, V]{c: c}
}

// A Version is a value and the interval [From, To) in which it is valid, in ms since the Unix epoch.
type Version[V any] struct {
	Value    V
	From, To int64 // To is Latest if no later value is known
}

// Latest is the end of the interval of a value that is still valid.
const Latest = math.MaxInt64

// Get returns the latest value of key. ok is false if there is none.
func (s *VersionedStore[K, V]) Get(key K) (v Version[V], ok bool, err error) {
	return s.GetAsOf(key, Latest)
}

// GetAsOf returns the value that key had at a time. ok is false if it had none, or if the time is before the history.
func (s *VersionedStore[K, V]) GetAsOf(key K, at int64) (v Version[V], ok bool, err error) {
	s.key = key
	found, ok, err := s.c.asOf(&s.key, at)
	if v.From, v.To = found.from, found.to; ok {
		v.Value = *slab.As[V](found.value)
	}
	return v, ok, err
}

// ChangedAfter reports whether key was set or deleted after a time within the history.
func (s *VersionedStore[K, V]) ChangedAfter(key K, at int64) (bool, error) {
	s.key = key
	return s.c.ChangedAfter(&s.key, at)
}

// Put sets the value of key from the given time until the time of its next value. It returns the time of that next
// value, or [Latest] if there is none. The result kept is false if v is rejected because it is older than the history.
func (s *VersionedStore[K, V]) Put(key K, v V, from int64) (to int64, kept bool, err error) {
	w, err := s.Write(key, opt.Some(v), from)
	return w.To, !w.Refused, err
}

// Delete ends the validity of the value that key has at the given time, and returns that value. ok is false if there
// was none.
func (s *VersionedStore[K, V]) Delete(key K, at int64) (v Version[V], ok bool, err error) {
	if v, ok, err = s.GetAsOf(key, at); err == nil {
		_, err = s.Write(key, opt.None[V](), at)
	}
	return v, ok, err
}

// A Written is the result of Write.
type Written[V any] struct {
	Refused bool     // the value is older than the history
	To      int64    // when the value ends
	Old     opt.V[V] // the previous latest value
}

// Write is Put, or Delete if row is absent.
func (s *VersionedStore[K, V]) Write(key K, row opt.V[V], from int64) (Written[V], error) {
	var value any
	if s.key, s.value = key, row.Value; row.OK {
		value = &s.value
	}
	w, err := s.c.Write(&s.key, value, from, &s.old)
	written := Written[V]{Refused: w.Refused, To: w.To}
	if w.Old {
		written.Old = opt.V[V]{Value: s.old, OK: true}
	}
	return written, err
}
