// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/serde"
)

// A history holds the earlier values of a versioned store, by encoded key. It is an interface without type parameters,
// so that programs do not compile a window store for each type of table.
type history interface {
	// admit observes the time of a change. A positive result is the number of ms by which the change is too old.
	admit(at int64) (late int64)
	// covers reports whether a time is within the history.
	covers(at int64) bool
	// endsAfter returns the oldest past value of key that ended after the given time, and the time of its end. The last
	// argument is the start of the key's latest value, or Latest if there is none. It must be after the given time.
	endsAfter(key []byte, at, since int64) (p pastValue, to int64, ok bool, err error)
	// keep adds a value that was valid until the given time.
	keep(key []byte, p pastValue, to int64) error
	// insert adds a value, and returns when the next value of key begins. The last argument is as for endsAfter.
	// Nothing is added if the result is Latest.
	insert(key []byte, p pastValue, since int64) (to int64, err error)
	// end records that key was deleted at the given time.
	end(key []byte, at int64) error
}

// A pastValue is an earlier value of a key, and the time at which it became valid.
type pastValue struct {
	from  int64
	ok    bool // false: the key had no value
	value []byte
}

// A pastStore implements history with a window store. A row's window start is the time when its value ended.
type pastStore struct {
	*WindowCore
	typed   *WindowStore[[]byte, pastValue]
	of      Past
	deleted int64  // time of the latest deletion since the store was opened
	spare   []byte // spare memory for the next values, which saves an allocation for each
}

// openPast opens a history.
func openPast(h Past, base BackingStore, opt Options) Core {
	encoded := serde.Serde[[]byte]{Name: h.keys.name, Append: serde.Bytes.Append, Decode: serde.Bytes.Decode}
	rows := serde.Serde[pastValue]{Name: "past(" + h.values.name + ")", Append: appendPast, Decode: decodePast}
	typed := OpenWindow(h.Name(), encoded, rows, WindowOptions{Retention: max(h.history.Milliseconds(), 1)}, base, opt)
	return &pastStore{WindowCore: typed.c, typed: typed, of: h, deleted: NoTime}
}

// appendPast encodes a row: the start time as an int64, and then the byte 1 and the value. If the key had no value, the
// byte 0 follows the time instead.
func appendPast(dst []byte, p pastValue) ([]byte, error) {
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.from))
	if !p.ok {
		return append(dst, 0), nil
	}
	return append(append(dst, 1), p.value...), nil
}

func decodePast(src []byte) (pastValue, error) {
	if len(src) < 9 || src[8] > 1 || src[8] == 0 && len(src) > 9 {
		return pastValue{}, fmt.Errorf("earlier value of %d bytes: %w", len(src), ErrDamaged)
	}
	return pastValue{int64(binary.BigEndian.Uint64(src)), src[8] == 1, bytes.Clone(src[9:])}, nil
}

// Texts implements [Readable]: a row is shown as {"from":1700000000000,"value":...}.
func (s *pastStore) Texts() (keys, values serdecore.Text) {
	values, valueText := serdecore.Guess, s.of.values.serde.Text()
	values.ToJSON = func(src []byte) (jsontext.Value, error) {
		p, err := decodePast(src)
		if err != nil {
			return serdecore.Guess.ToJSON(src)
		}
		if !p.ok {
			p.value = nil
		}
		text, err := valueText.ToJSON(p.value)
		return fmt.Appendf(nil, `{"from":%d,"value":%s}`, p.from, text), err
	}
	return s.of.keys.serde.Text(), values
}

func (s *pastStore) admit(at int64) int64 {
	s.Observe(at)
	return s.ObservedTime() - s.options.Retention - at
}

func (s *pastStore) covers(at int64) bool {
	observed := s.ObservedTime()
	return observed == NoTime || at >= observed-s.options.Retention
}

// maxSteps is the number of lookups of earlier values beyond which a scan is cheaper.
const maxSteps = 4

// endsAfter looks up one earlier value after another, starting from the latest value. It can do so because each value
// ends when the next one begins, unless the key was deleted in between. It scans only if the time is many values back,
// or before a deletion. If it scans often, the window store starts to cache its rows per key.
func (s *pastStore) endsAfter(key []byte, at, since int64) (p pastValue, to int64, ok bool, err error) {
	if at >= max(s.ObservedTime(), s.clock.now.reach) {
		return p, 0, false, nil
	}
	if s.keyCache != nil {
		return s.listedAfter(key, at)
	}
	for steps := 0; since < Latest; steps++ {
		if steps == maxSteps {
			return s.scanAfter(key, at)
		}
		before, _, found, err := s.typed.Get(key, since)
		if err != nil || found && before.from <= at {
			return before, since, found, err
		}
		if !found {
			break
		}
		p, to, ok, since = before, since, true, before.from
	}
	if at < max(s.deleted, s.clock.inherited) {
		return s.scanAfter(key, at)
	}
	return p, to, ok, nil
}

func (s *pastStore) listedAfter(key []byte, at int64) (p pastValue, to int64, ok bool, err error) {
	lo, _, ok := s.clock.live(at+1, math.MaxInt64)
	if !ok {
		return p, 0, false, nil
	}
	rows, ok := s.fewRows(key, lo, math.MaxInt64, func(lo, hi int64) (span, error) {
		return s.span(s.clock, oneKeyOnly(key), lo, hi)
	})
	switch {
	case !ok:
		return s.scanAfter(key, at)
	case rows.Len() == 0:
		return p, 0, false, nil
	}
	return *slab.As[pastValue](rows.at(0).value()), rows.at(0).time, true, nil
}

func (s *pastStore) scanAfter(key []byte, at int64) (p pastValue, to int64, ok bool, err error) {
	s.usage.fetches++
	sc := s.typed.scan(s.openTimed(Forward, func(k *clock) (span, error) {
		sp, err := s.span(k, oneKeyOnly(key), at+1, math.MaxInt64)
		sp.maxRows = 1
		return sp, err
	}))
	defer sc.Close()
	if sc.Next() {
		return sc.Value(), sc.Start(), true, nil
	}
	return p, 0, false, sc.Err()
}

func (s *pastStore) keep(key []byte, p pastValue, to int64) error {
	n := len(p.value)
	if n >= len(s.spare) {
		s.spare = make([]byte, max(n, 4<<10))
	}
	copy(s.spare, p.value)
	p.value, s.spare = s.spare[:n:n], s.spare[n:]
	_, err := s.typed.Put(key, to, p, to)
	return err
}

func (s *pastStore) insert(key []byte, p pastValue, since int64) (int64, error) {
	next, to, ok, err := s.endsAfter(key, p.from, since)
	switch {
	case err != nil || !ok && since == Latest:
		return Latest, err
	case !ok:
		to = since
	case next.from > p.from:
		to = next.from
	case next.from < p.from: // the existing value ends where p begins
		if err := s.keep(key, next, p.from); err != nil {
			return 0, err
		}
	}
	return to, s.keep(key, p, to)
}

func (s *pastStore) end(key []byte, at int64) error {
	s.deleted = max(s.deleted, at)
	_, _, ok, err := s.typed.Get(key, at)
	if err != nil || ok {
		return err
	}
	return s.keep(key, pastValue{from: at}, at)
}
