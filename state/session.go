// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// SessionOptions configure a session store.
type SessionOptions struct {
	// Gap is the inactivity gap in milliseconds. The store does not enforce it, but it is part of the store's format
	// fingerprint. Default: 0.
	Gap int64
	// Retention is how long sessions are kept, in milliseconds. A session expires once [SessionStore.ObservedTime] is
	// at least Retention after its end. Default: 0, sessions never expire.
	Retention int64
}

// A Sessions is the handle of a session store: its name and its serdes. Declare it once, and use it in the topology and in tests.
// It is immutable and cheap to copy.
type Sessions[K, V any] struct{ handle }

// Session returns the handle of the session store with the given name. Default serdes: [serde.ForKey] and [serde.For].
func Session[K, V any](name string, o SessionOptions) Sessions[K, V] {
	return Sessions[K, V]{define(name, statestore.TypeOf[K](), statestore.TypeOf[V](),
		func(keys, values serdecore.Untyped, base statestore.BackingStore, opt statestore.Options) statestore.Core {
			s := statestore.OpenSession(name, serdeconv.Restore[K](keys), serdeconv.Restore[V](values),
				statestore.SessionOptions{Gap: o.Gap, Retention: o.Retention}, base, opt)
			s.ExpectScans()
			return statestore.Bind(s, (*SessionStore[K, V])(s))
		})}
}

// Name returns the name of the store.
func (h Sessions[K, V]) Name() string { return nameOf(h.handle) }

// Keys returns a copy of h that uses s for keys.
func (h Sessions[K, V]) Keys(s serde.Serde[K]) Sessions[K, V] {
	return Sessions[K, V]{withKeys(h.handle, serdeconv.Erase(s))}
}

// Values returns a copy of h that uses s for values.
func (h Sessions[K, V]) Values(s serde.Serde[V]) Sessions[K, V] {
	return Sessions[K, V]{withValues(h.handle, serdeconv.Erase(s))}
}

func (Sessions[K, V]) declares(*SessionStore[K, V]) {}

// A SessionStore holds the latest value of each session, with its timestamp. A session is identified by its key, start and end.
// The end is inclusive. Sessions expire after [SessionOptions.Retention]. The package comment has the rules for all stores.
type SessionStore[K, V any] statestore.SessionStore[K, V]

func (*SessionStore[K, V]) isStore() {}

// Name returns the name of the store.
func (s *SessionStore[K, V]) Name() string { return (*statestore.SessionStore[K, V])(s).Name() }

// Get returns the value of a session. ok is false if there is none.
func (s *SessionStore[K, V]) Get(key K, start, end int64) (v V, timestamp int64, ok bool, err error) {
	v, timestamp, ok, err = (*statestore.SessionStore[K, V])(s).Get(key, start, end)
	return // a bare return keeps the method small enough to be inlined
}

// Put sets the value of a session, without reading the old value. If v represents null, Put deletes the session. It returns
// false if the session has expired.
func (s *SessionStore[K, V]) Put(key K, start, end int64, v V, timestamp int64) (bool, error) {
	return (*statestore.SessionStore[K, V])(s).Put(key, start, end, v, timestamp)
}

// Remove deletes a session, without reading the old value. It returns false if the session has expired.
func (s *SessionStore[K, V]) Remove(key K, start, end, timestamp int64) (bool, error) {
	return (*statestore.SessionStore[K, V])(s).Remove(key, start, end, timestamp)
}

// FindSessions scans the sessions of key that end at or after earliestEnd and start at or before latestStart, in order
// of end, then start. To find the sessions that a record at time t joins together, pass t-gap and t+gap.
func (s *SessionStore[K, V]) FindSessions(key K, earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return (*SessionScan[K, V])((*statestore.SessionStore[K, V])(s).FindSessions(key, earliestEnd, latestStart, statestore.Order(o)))
}

// Fetch scans all sessions of key, in the order of FindSessions.
func (s *SessionStore[K, V]) Fetch(key K, o Order) *SessionScan[K, V] {
	return (*SessionScan[K, V])((*statestore.SessionStore[K, V])(s).Fetch(key, statestore.Order(o)))
}

// FindRange is like FindSessions, for the keys between first and last, inclusive. An absent bound leaves that end open. Keys
// compare as in [KeyValueStore.Range]. Sessions are sorted by the time segment of their end, then by encoded key, end and
// start. A segment is half the retention, but at least one minute.
func (s *SessionStore[K, V]) FindRange(first, last opt.V[K], earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return (*SessionScan[K, V])((*statestore.SessionStore[K, V])(s).FindRange(first, last, earliestEnd, latestStart, statestore.Order(o)))
}

// All scans the whole store, in the order of FindRange.
func (s *SessionStore[K, V]) All(o Order) *SessionScan[K, V] {
	return (*SessionScan[K, V])((*statestore.SessionStore[K, V])(s).All(statestore.Order(o)))
}

// ObservedTime returns the highest time that the store has seen. Sessions expire relative to this time.
func (s *SessionStore[K, V]) ObservedTime() int64 {
	return (*statestore.SessionStore[K, V])(s).ObservedTime()
}

// Observe advances the observed time to t, if t is later.
func (s *SessionStore[K, V]) Observe(t int64) {
	(*statestore.SessionStore[K, V])(s).Observe(t)
}
