// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"reflect"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/serde"
)

// A SessionStore holds the latest value of each session, with its timestamp. A session is identified by its key, start
// and end. The end is inclusive. Sessions expire by their end: see [Timed]. Neither the caller nor a reader may modify
// a value after it is stored.
//
// It belongs to one worker, except for the view that Committed returns.
type SessionStore[K, V any] struct {
	c    *SessionCore
	keys typedKeys[K]
}

// OpenSession opens the store with the given name on base, like [NewKeyValueCore].
func OpenSession[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], o SessionOptions, base BackingStore, opt Options) *SessionStore[K, V] {
	return Typed[*SessionStore[K, V]](newSessionCore(name, CodecOf(keys), CodecOf(values), slab.TypeOf[typedRow[V]](), o, base, opt))
}

func (s *SessionStore[K, V]) core() Core { return s.c }

func (*SessionStore[K, V]) on(c Core) Store {
	kind, ok := c.(interface{ sessions() *SessionCore })
	if !ok {
		return nil
	}
	core := kind.sessions()
	if !core.has(reflect.TypeFor[K](), reflect.TypeFor[V]()) {
		return nil
	}
	return &SessionStore[K, V]{core, typedKeys[K]{c: &core.core}}
}

// Name implements [Store].
func (s *SessionStore[K, V]) Name() string { return s.c.name }

// Options returns the options that the store was opened with.
func (s *SessionStore[K, V]) Options() SessionOptions { return s.c.options }

// ExpectScans says that the user may scan the store, and changes it only by Put and Remove while a scan is open. Scans
// then copy the open buffer in pages (core_snapshot.go).
func (s *SessionStore[K, V]) ExpectScans() { s.c.expectsScans = true }

// ObservedTime is [Timed.ObservedTime].
func (s *SessionStore[K, V]) ObservedTime() int64 { return s.c.ObservedTime() }

// Observe is [Timed.Observe].
func (s *SessionStore[K, V]) Observe(t int64) { s.c.Observe(t) }

// Set sets the row of c, which Cell returned, to v. If v is null, it removes the row. If the row has expired, Set only
// counts the rejection and returns false.
func (s *SessionStore[K, V]) Set(c *Cell[V], v V, timestamp int64) bool {
	e := (*entry)(&c.cellHead)
	if !s.c.admit(e) {
		return false
	}
	c.Value = v
	s.c.set(e, timestamp)
	return true
}

// Unset removes the row of c, which Cell returned. It returns false if the row has expired. The
// changelog gets a tombstone with the timestamp, even if there was no value.
func (s *SessionStore[K, V]) Unset(c *Cell[V], timestamp int64) bool {
	return s.c.remove((*entry)(&c.cellHead), timestamp)
}

// OldOf returns the value that the row of c had when the last commit began ([Core.Seal]). For an unchanged row that is
// the current value. The call does not invalidate c.
func (s *SessionStore[K, V]) OldOf(c *Cell[V]) (v V, timestamp int64, ok bool, err error) {
	old, timestamp, ok, err := s.c.oldOf((*entry)(&c.cellHead))
	return *slab.As[V](old), timestamp, ok, err
}

// Cell returns the cell of a session, which holds its value in the cache. On a cache miss, the value is read from the
// write buffers and the backing store. The cell is valid until the next call on the store. The cell of an expired
// session is empty, and Set rejects it.
func (s *SessionStore[K, V]) Cell(key K, start, end int64) (*Cell[V], error) {
	k, err := s.keys.encode(key)
	e, err := s.c.cellOf(k, err, start, end)
	return cellAt[V](e), err
}

// Get returns the value of a session. ok is false if there is none.
func (s *SessionStore[K, V]) Get(key K, start, end int64) (v V, timestamp int64, ok bool, err error) {
	k, err := s.keys.encode(key)
	value, timestamp, ok, err := s.c.get(s.c.cellOf(k, err, start, end))
	return *slab.As[V](value), timestamp, ok, err
}

// Put sets a session to v without reading its old value. If v is the null of its type, Put removes the
// session. It returns false if the session has expired.
func (s *SessionStore[K, V]) Put(key K, start, end int64, v V, timestamp int64) (bool, error) {
	k, err := s.keys.encode(key)
	*slab.As[V](s.c.passed) = v
	return s.c.put(k, err, start, end, true, timestamp)
}

// Remove removes a session without reading its old value. It returns false if the session has expired.
func (s *SessionStore[K, V]) Remove(key K, start, end, timestamp int64) (bool, error) {
	k, err := s.keys.encode(key)
	return s.c.put(k, err, start, end, false, timestamp)
}

// EachDirty calls fn for each session that has changed since the last Seal, in order of the first change, until fn
// fails. It includes sessions that have expired after their change. The cell is valid only during that call, and fn
// must call no method of the store except OldOf.
func (s *SessionStore[K, V]) EachDirty(fn func(key K, start, end int64, c *Cell[V]) error) error {
	return s.c.eachDirtyRow(func(k []byte, end, start int64, e *entry) error {
		key, err := s.keys.decode(k)
		if err != nil {
			return err
		}
		return fn(key, start, end, cellAt[V](e))
	})
}

// Released is [WindowStore.Released].
func (s *SessionStore[K, V]) Released(t int64) { s.c.Released(t) }

// NextRelease is [WindowStore.NextRelease].
func (s *SessionStore[K, V]) NextRelease() int64 { return s.c.NextRelease() }

// Await registers a new session of key, so that Release finds it when it ends, however long it grows. Call it with the
// start of each session that does not merge with an existing one. It is for stores with the option UntilReleased.
func (s *SessionStore[K, V]) Await(key K, at int64) error {
	k, err := s.keys.encode(key)
	return s.c.await(k, err, at)
}

// Release is like [WindowStore.Release]: it calls fn once for each session that has ended by the given time.
func (s *SessionStore[K, V]) Release(to int64, fn func(key K, start, end int64, v V, timestamp int64) error) error {
	return s.c.release(to, func(k []byte, end, start int64, v slab.Ref, timestamp int64) error {
		key, err := s.keys.decode(k)
		if err != nil {
			return err
		}
		return fn(key, start, end, *slab.As[V](v), timestamp)
	})
}
