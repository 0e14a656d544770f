// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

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
func (h Versioned[K, V]) Past() Past[K, V] { return Past[K, V](h) }

// A Past is the handle of the earlier values of a versioned store.
type Past[K, V any] Versioned[K, V]

// Name is the name of the store.
func (h Past[K, V]) Name() string { return h.name + "-history" }

// Open makes the store on base.
func (h Past[K, V]) Open(base Base, opt Options) (*PastStore[K, V], error) {
	keys, values, err := h.Serdes()
	if err != nil {
		return nil, err
	}
	return OpenWindow(h.Name(), keys, pastValues(values), WindowOptions{Retention: max(h.history.Milliseconds(), 1)}, base, opt), nil
}

// A PastStore has the earlier values of a versioned store: the start of a row is the time when its value ended.
type PastStore[K, V any] = WindowStore[K, PastValue[V]]

// A PastValue was the value of a key from a time on; none is a time without a value.
type PastValue[V any] struct {
	from int64
	row  opt.V[V]
}

// pastValues is the encoding of PastValue:
//
//	from, int64 | 0, or 1 and the value
func pastValues[V any](values serde.Serde[V]) serde.Serde[PastValue[V]] {
	return serde.Serde[PastValue[V]]{
		Name: "past(" + values.Name + ")",
		Append: func(dst []byte, p PastValue[V]) ([]byte, error) {
			dst = binary.BigEndian.AppendUint64(dst, uint64(p.from))
			if !p.row.OK {
				return append(dst, 0), nil
			}
			return values.Append(append(dst, 1), p.row.Value)
		},
		Decode: func(src []byte) (p PastValue[V], err error) {
			if len(src) < 9 || src[8] > 1 || src[8] == 0 && len(src) > 9 {
				return p, fmt.Errorf("earlier value of %d bytes: %w", len(src), ErrDamaged)
			}
			p.from = int64(binary.BigEndian.Uint64(src))
			if src[8] == 1 {
				p.row.Value, err = values.Decode(src[9:])
				p.row.OK = err == nil
			}
			return p, err
		},
	}
}

// A VersionedStore keeps the latest value of each key, and the earlier ones for a time: the history. Values may be put
// in any order of their timestamps. Timestamps count from the highest one that the store has seen; a value that is
// older than the history is refused, even if its key has no later one. It belongs to one worker.
type VersionedStore[K, V any] struct {
	latest  *KeyValueStore[K, V]
	past    *PastStore[K, V]
	history int64 // ms
}

// VersionsIn returns the versioned store that two open stores make up.
func VersionsIn[K, V any](latest *KeyValueStore[K, V], past *PastStore[K, V]) *VersionedStore[K, V] {
	return &VersionedStore[K, V]{latest: latest, past: past, history: past.Options().Retention}
}

// A Version is a value with the time for which it holds, in ms since the Unix epoch: from From on, and before To.
type Version[V any] struct {
	Value    V
	From, To int64 // To is Latest if no later value is known
}

// Latest is the end of a value that still holds.
const Latest = math.MaxInt64

// Get returns the latest value of key. ok is false if there is none.
func (s *VersionedStore[K, V]) Get(key K) (v Version[V], ok bool, err error) {
	value, from, ok, err := s.latest.Get(key)
	return Version[V]{value, from, Latest}, ok, err
}

// GetAsOf returns the value that key had at a time. ok is false if it had none, or if the time is before the history.
func (s *VersionedStore[K, V]) GetAsOf(key K, at int64) (v Version[V], ok bool, err error) {
	if v, ok, err = s.Get(key); err != nil || ok && v.From <= at {
		return v, ok, err
	}
	if s.tooOld(at) {
		return Version[V]{}, false, nil
	}
	p, to, ok, err := s.endsAfter(key, at)
	if err != nil || !ok || p.from > at || !p.row.OK {
		return Version[V]{}, false, err
	}
	return Version[V]{p.row.Value, p.from, to}, true, nil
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
	Late    int64    // by so many ms, if it was refused
	To      int64    // when the value ends
	Old     opt.V[V] // what the latest value was
}

// Write is Put and Delete in one: none ends the value of key.
func (s *VersionedStore[K, V]) Write(key K, row opt.V[V], from int64) (Written[V], error) {
	if s.latest.c.values.IsNull != nil && row.OK && s.latest.c.values.IsNull(row.Value) {
		row = opt.None[V]()
	}
	if s.tooOld(from) {
		return Written[V]{Refused: true, Late: s.past.ObservedTime() - s.history - from}, nil
	}
	s.past.Observe(from)
	c, err := s.latest.Cell(key)
	if err != nil {
		return Written[V]{}, err
	}
	old, since := opt.V[V]{OK: c.OK}, c.Timestamp
	if old.OK {
		old.Value = c.lend()
	}
	if !old.OK || from < since {
		to, err := s.insert(key, row, from, old.OK, since)
		if err != nil || to < Latest {
			return Written[V]{To: to, Old: old}, err
		}
	}
	if old.OK && from > since {
		if _, err := s.past.Put(key, from, PastValue[V]{since, old}, from); err != nil {
			return Written[V]{}, err
		}
	}
	if row.OK {
		s.latest.Set(c, row.Value, from)
		return Written[V]{To: Latest, Old: old}, nil
	}
	if old.OK {
		s.latest.Unset(c, from)
	}
	return Written[V]{To: Latest, Old: old}, s.end(key, from)
}

// insert puts a value before the next one that is known, and returns when that begins; [Latest] if there is none.
func (s *VersionedStore[K, V]) insert(key K, row opt.V[V], from int64, hasLatest bool, since int64) (int64, error) {
	p, to, ok, err := s.endsAfter(key, from)
	switch {
	case err != nil:
		return 0, err
	case !ok && !hasLatest:
		return Latest, nil
	case !ok:
		to = since
	case p.from > from:
		to = p.from
	case p.from < from:
		if _, err := s.past.Put(key, from, p, from); err != nil {
			return 0, err
		}
	}
	_, err = s.past.Put(key, to, PastValue[V]{from, row}, from)
	return to, err
}

// end notes that key has no value from a time on, if no row says so.
func (s *VersionedStore[K, V]) end(key K, at int64) error {
	_, _, ok, err := s.past.Get(key, at)
	if err == nil && !ok {
		_, err = s.past.Put(key, at, PastValue[V]{from: at}, at)
	}
	return err
}

// endsAfter returns the first earlier value of key that ended after a time, and when.
func (s *VersionedStore[K, V]) endsAfter(key K, at int64) (p PastValue[V], to int64, ok bool, err error) {
	sc := s.past.Fetch(key, at+1, math.MaxInt64, Forward)
	defer sc.Close() //nolint:errcheck // Err has told
	if sc.Next() {
		return sc.Value(), sc.Start(), true, nil
	}
	return p, 0, false, sc.Err()
}

func (s *VersionedStore[K, V]) tooOld(at int64) bool {
	observed := s.past.ObservedTime()
	return observed != NoTime && at < observed-s.history
}
