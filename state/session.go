// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state/internal/keyenc"
)

// KindSession is the [Store.Kind] of a [SessionStore].
const KindSession = "session"

// SessionOptions are the properties of a session store beside its types.
type SessionOptions struct {
	// Gap is the inactivity gap in ms. The store only records it.
	Gap int64
	// Retention is how long sessions are kept, in ms: a session expires once the observed time is
	// Retention or more after its end. 0: sessions are kept for ever.
	Retention int64
	// Needed and UntilReleased are those of [WindowOptions].
	Needed        int64
	UntilReleased bool
	// Brief lets EachDirty skip sessions that were put and removed since the last Seal. They need no
	// memory then.
	Brief bool
}

// A SessionStore holds the latest value of each key, session start and session end, with its timestamp.
// The end is the last ms of the session. Sessions expire by their end, see [Timed]. Values given to it
// are frozen: neither the caller nor readers may change what they refer to.
//
// It belongs to one worker, except for the view that Committed returns.
type SessionStore[K, V any] struct {
	timedCore[V]
	keys    rowKeys[K, V]
	options SessionOptions
	layout  keyenc.Session
	ended   []Row[V] // reused by Release
}

var _ Timed = (*SessionStore[string, int64])(nil)

// OpenSession makes the store called name on base. It reads nothing yet. The caller checks the header
// of the base to see whether its data are those of the store.
func OpenSession[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], o SessionOptions, base Base, opt Options) *SessionStore[K, V] {
	length := keyenc.SegmentLength(o.Retention)
	s := &SessionStore[K, V]{keys: rowKeysOf[K, V](keys), options: o, layout: keyenc.Session(length)}
	s.init(name, values, base, opt, newClock(s.layout, keptFor(o.Retention, o.Needed), length))
	if o.UntilReleased {
		s.c.hold()
	}
	s.c.useShelf(o.Needed)
	s.c.shelf.sessions, s.c.shelf.reuseEntries = true, o.Brief
	return s
}

// Kind implements [Store].
func (s *SessionStore[K, V]) Kind() string { return KindSession }

// Serdes implements [Store]: the names of the serdes of key and value, the gap, and the length of
// segments, which changes the bytes in a base.
func (s *SessionStore[K, V]) Serdes() string {
	return fmt.Sprintf("%s,%s,gap=%d,segment=%d", s.keys.Name, s.c.values.Name, s.options.Gap, int64(s.layout))
}

// Options returns the options that the store was opened with.
func (s *SessionStore[K, V]) Options() SessionOptions { return s.options }

// Cell returns the cell of a session. If the session is not in the cache, its value is read from the
// layers and the base. The cell is valid until the next call on the store. The cell of an expired
// session is empty, and Set refuses it.
func (s *SessionStore[K, V]) Cell(key K, start, end int64) (*Cell[V], error) {
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return nil, err
	}
	s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, end, start)
	return s.rowCell(end)
}

// Get returns the value of a session. ok is false if there is none.
func (s *SessionStore[K, V]) Get(key K, start, end int64) (v V, timestamp int64, ok bool, err error) {
	c, err := s.Cell(key, start, end)
	if err != nil {
		return v, 0, false, err
	}
	return c.lend(), c.Timestamp, c.OK, nil
}

// Put sets a session to v without reading its old value. If v is the null of its type, Put removes the
// session. It returns false if the session has expired.
func (s *SessionStore[K, V]) Put(key K, start, end int64, v V, timestamp int64) (bool, error) {
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return false, err
	}
	s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, end, start)
	return s.putRow(k, end, start, v, s.c.values.IsNull == nil || !s.c.values.IsNull(v), timestamp)
}

// Remove removes a session without reading its old value. It returns false if the session has expired.
func (s *SessionStore[K, V]) Remove(key K, start, end, timestamp int64) (bool, error) {
	var none V
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return false, err
	}
	s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, end, start)
	return s.putRow(k, end, start, none, false, timestamp)
}

// EachDirty calls fn for each session that the open layer has changed, in order of the first change,
// until fn fails. Sessions that have expired since are included. c is valid during the call. fn calls
// no method of the store except OldOf.
func (s *SessionStore[K, V]) EachDirty(fn func(key K, start, end int64, c *Cell[V]) error) error {
	return s.c.eachDirty(func(k []byte, c *Cell[V]) error {
		key, start, end, err := s.decode(k)
		if err != nil {
			return s.c.failed(err)
		}
		return fn(key, start, end, c)
	})
}

func (s *SessionStore[K, V]) decode(row []byte) (key K, start, end int64, err error) {
	k, end, start, err := s.layout.Parse(nil, row)
	if err != nil {
		return key, 0, 0, fmt.Errorf("key %x: %w: %w", row, ErrDamaged, err)
	}
	if key, err = s.keys.Decode(k); err != nil {
		return key, 0, 0, fmt.Errorf("decode key %x: %w", k, err)
	}
	return key, start, end, nil
}
