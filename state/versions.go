// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"time"

	"github.com/millrace/millrace/internal/remote"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A Versioned names a store of versions and its encodings: a handle as [KV] is.
type Versioned[K, V any] struct {
	handle[K, V]
	history time.Duration
}

// Versions makes the handle of the versioned store called name, which keeps earlier values for as long as history
// says. Its serdes are those of serde.ForKey and serde.For, if no others are given.
func Versions[K, V any](name string, history time.Duration) Versioned[K, V] {
	return Versioned[K, V]{handle: handle[K, V]{name: name}, history: history}
}

// Keys is h with another serde for keys.
func (h Versioned[K, V]) Keys(s serde.Serde[K]) Versioned[K, V] {
	h.keys = s
	return h
}

// Values is h with another serde for values.
func (h Versioned[K, V]) Values(s serde.Serde[V]) Versioned[K, V] {
	h.values = s
	return h
}

// History is how long earlier values are kept.
func (h Versioned[K, V]) History() time.Duration { return h.history }

// Latest is the store of the latest values, which has the name of the versioned store.
func (h Versioned[K, V]) Latest() KV[K, V] { return KV[K, V]{h.handle} }

// Past is the store of the earlier values: <name>-history. [VersionsIn] reads it.
func (h Versioned[K, V]) Past() Past { return h.PastIn(nil) }

// PastIn is Past for the store of an application. It is for the packages of this module.
func (h Versioned[K, V]) PastIn(app *remote.Uses) Past {
	keys, values, _ := keptSerdes(h.handle, Options{Schemas: app}) // Latest tells the error
	return Past{h.name, keys.Name, values.Name, keys.Text(), values.Text(), h.history}
}

// A Past is the handle of the earlier values of a versioned store.
type Past struct {
	name, keys, values string
	keyText, valueText serde.Text
	history            time.Duration
}

// Name is the name of the store.
func (h Past) Name() string { return h.name + "-history" }

// Open makes the store on base.
func (h Past) Open(base Base, opt Options) (Store, error) {
	return openPast(h, base, opt), nil
}

// A VersionedStore keeps the latest value of each key, and the earlier ones for a time: the history. Values may be put
// in any order of their timestamps. Timestamps count from the highest one that the store has seen; a value that is
// older than the history is refused, even if its key has no later one. It belongs to one worker.
type VersionedStore[K, V any] struct {
	latest  *KeyValueStore[K, V]
	past    history
	refused func(by int64)
	buf     []byte // an encoded value; reused
}

// VersionsIn returns the versioned store that the open stores of [Versioned.Latest] and [Versioned.Past] make up.
// refused, if not nil, is told by how many ms a value is older than the history.
func VersionsIn[K, V any](latest *KeyValueStore[K, V], past Store, refused func(by int64)) *VersionedStore[K, V] {
	return &VersionedStore[K, V]{latest: latest, past: past.(history), refused: refused}
}

// cell returns the cell of a key's latest value. Unlike [KeyValueStore.Cell] it always leaves the encoded key in keyBuf.
func (s *VersionedStore[K, V]) cell(key K) (*Cell[V], error) {
	if err := s.latest.encodeKey(key); err != nil {
		return nil, err
	}
	return s.latest.c.cell(s.key())
}

// key returns the encoding of the key that cell has got last.
func (s *VersionedStore[K, V]) key() []byte { return s.latest.c.keyBuf }

// A Version is a value with the time for which it holds, in ms since the Unix epoch: from From on, and before To.
type Version[V any] struct {
	Value    V
	From, To int64 // To is Latest if no later value is known
}

// Latest is the end of a value that still holds.
const Latest = math.MaxInt64

// Get returns the latest value of key. ok is false if there is none.
func (s *VersionedStore[K, V]) Get(key K) (v Version[V], ok bool, err error) {
	c, err := s.cell(key)
	if err != nil {
		return Version[V]{To: Latest}, false, err
	}
	return Version[V]{c.lend(), c.Timestamp, Latest}, c.OK, nil
}

// GetAsOf returns the value that key had at a time. ok is false if it had none, or if the time is before the history.
func (s *VersionedStore[K, V]) GetAsOf(key K, at int64) (v Version[V], ok bool, err error) {
	if v, ok, err = s.Get(key); err != nil || ok && v.From <= at {
		return v, ok, err
	}
	if !s.past.covers(at) {
		return Version[V]{}, false, nil
	}
	since := int64(Latest)
	if ok {
		since = v.From
	}
	p, to, ok, err := s.past.endsAfter(s.key(), at, since)
	if err != nil || !ok || p.from > at || !p.ok {
		return Version[V]{}, false, err
	}
	value, err := s.latest.c.values.Decode(p.value)
	return Version[V]{value, p.from, to}, err == nil, s.latest.c.failed(err)
}

// ChangedAfter reports whether key was set or deleted after a time within the history.
func (s *VersionedStore[K, V]) ChangedAfter(key K, at int64) (bool, error) {
	v, ok, err := s.Get(key)
	if err != nil || ok {
		return v.From > at, err
	}
	_, _, ok, err = s.past.endsAfter(s.key(), at, Latest)
	return ok, err
}

// Put sets the value that key has from a time on, until the time of the next one. That time is returned: [Latest] if
// there is none. kept is false if the value is refused, because it is older than the history.
func (s *VersionedStore[K, V]) Put(key K, v V, from int64) (to int64, kept bool, err error) {
	w, err := s.Write(key, opt.Some(v), from)
	return w.To, !w.Refused, err
}

// Delete ends the value of key at a time, and returns that value. ok is false if there was none.
func (s *VersionedStore[K, V]) Delete(key K, at int64) (v Version[V], ok bool, err error) {
	if v, ok, err = s.GetAsOf(key, at); err == nil {
		_, err = s.Write(key, opt.None[V](), at)
	}
	return v, ok, err
}

// A Written says what Write has done.
type Written[V any] struct {
	Refused bool     // the value is older than the history
	To      int64    // when the value ends
	Old     opt.V[V] // what the latest value was
}

// Write is Put and Delete in one: none ends the value of key.
func (s *VersionedStore[K, V]) Write(key K, row opt.V[V], from int64) (Written[V], error) {
	if s.latest.c.values.IsNull != nil && row.OK && s.latest.c.values.IsNull(row.Value) {
		row = opt.None[V]()
	}
	if late := s.past.admit(from); late > 0 {
		if s.refused != nil {
			s.refused(late)
		}
		return Written[V]{Refused: true}, nil
	}
	c, err := s.cell(key)
	if err != nil {
		return Written[V]{}, err
	}
	w, since := Written[V]{To: Latest}, int64(Latest)
	if c.OK {
		w.Old, since = opt.Some(c.lend()), c.Timestamp
	}
	var p pastValue
	switch {
	case from < since:
		if p, err = s.encode(row, from); err == nil {
			w.To, err = s.past.insert(s.key(), p, since)
		}
	case from > since:
		if p, err = s.encode(w.Old, since); err == nil {
			err = s.past.keep(s.key(), p, from)
		}
	}
	switch {
	case err != nil || w.To < Latest:
		return w, err
	case row.OK:
		s.latest.Set(c, row.Value, from)
		return w, nil
	case c.OK:
		s.latest.Unset(c, from)
	}
	return w, s.past.end(s.key(), from)
}

// encode returns a value as the history has it, valid until the next call.
func (s *VersionedStore[K, V]) encode(row opt.V[V], from int64) (p pastValue, err error) {
	if s.buf = s.buf[:0]; row.OK {
		s.buf, err = s.latest.c.values.Append(s.buf, row.Value)
	}
	return pastValue{from, row.OK, s.buf}, s.latest.c.failed(err)
}
