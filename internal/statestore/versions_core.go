// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/slab"

// A VersionedCore is a [VersionedStore] without type parameters. Its methods take keys and values as pointers in an
// any, and a nil value means no value.
type VersionedCore struct {
	latest  *KeyValueCore
	past    history
	refused func(by int64)
	buf     []byte // an encoded value; reused
}

// NewVersionedCore is [VersionsIn] without types.
func NewVersionedCore(latest, past Core, refused func(by int64)) *VersionedCore {
	return &VersionedCore{latest: KeyValueCoreOf(latest), past: past.(history), refused: refused}
}

// AsOf is [VersionedStore.GetAsOf].
func (s *VersionedCore) AsOf(key any, at int64) (any, error) {
	v, ok, err := s.asOf(key, at)
	return s.latest.pointer(v.value, ok), err
}

// A foundVersion is a [Version] whose value is valid until the next call.
type foundVersion struct {
	value    slab.Ref
	from, to int64
}

func (s *VersionedCore) asOf(k any, at int64) (v foundVersion, ok bool, _ error) {
	key, err := s.latest.EncodeKey(k)
	e, err := s.latest.cellOf(key, err)
	if err != nil {
		return foundVersion{to: Latest}, false, err
	}
	if at == Latest || e.OK && e.Timestamp <= at {
		return foundVersion{e.lend(), e.Timestamp, Latest}, e.OK, nil
	}
	if !s.past.covers(at) {
		return v, false, nil
	}
	p, to, ok, err := s.past.endsAfter(key, at, sinceOf(e))
	if err != nil || !ok || p.from > at || !p.ok {
		return v, false, err
	}
	err = s.latest.values.decode(s.latest.pointer(s.latest.passed, true), p.value)
	return foundVersion{s.latest.passed, p.from, to}, err == nil, s.latest.failed(err)
}

// sinceOf returns when the latest value began, or Latest if there is none.
func sinceOf(e *entry) int64 {
	if !e.OK {
		return Latest
	}
	return e.Timestamp
}

// ChangedAfter is [VersionedStore.ChangedAfter].
func (s *VersionedCore) ChangedAfter(k any, at int64) (bool, error) {
	key, err := s.latest.EncodeKey(k)
	e, err := s.latest.cellOf(key, err)
	switch {
	case err != nil:
		return false, err
	case e.OK:
		return e.Timestamp > at, nil
	}
	_, _, ok, err := s.past.endsAfter(key, at, Latest)
	return ok, err
}

// A Replaced is the result of Write. It is like a [Written], but does not hold the old value.
type Replaced struct {
	Refused bool
	To      int64
	Old     bool // there was a latest value
}

// Write is [VersionedStore.Write]. It copies the previous latest value to *old.
func (s *VersionedCore) Write(k, value any, from int64, old any) (w Replaced, err error) {
	if late := s.past.admit(from); late > 0 {
		if s.refused != nil {
			s.refused(late)
		}
		return Replaced{Refused: true}, nil
	}
	latest := s.latest
	key, err := latest.EncodeKey(k)
	e, err := latest.cellOf(key, err)
	if err != nil {
		return w, err
	}
	latest.values.Copy(old, latest.pointer(e.lend(), true))
	if value != nil && latest.values.serde.IsNull(value) {
		value = nil
	}
	w.Old = e.OK
	w.To, err = s.write(key, e, value, from)
	return w, err
}

// write sets the value of a key from the given time on, and returns when that value ends. e is the key's entry in the
// store of latest values.
func (s *VersionedCore) write(key []byte, e *entry, value any, from int64) (to int64, err error) {
	latest, since := s.latest, sinceOf(e)
	to = Latest
	var p pastValue
	switch {
	case from < since:
		if p, err = s.encode(value, from); err == nil {
			to, err = s.past.insert(key, p, since)
		}
	case from > since:
		if p, err = s.encode(latest.Value(e), since); err == nil {
			err = s.past.keep(key, p, from)
		}
	}
	switch {
	case err != nil || to < Latest:
		return to, err
	case value != nil:
		latest.Set(e, value, from)
		return to, nil
	case e.OK:
		latest.unset(e, from)
	}
	return to, s.past.end(key, from)
}

// encode returns a value in the form that the history stores, valid until the next call.
func (s *VersionedCore) encode(value any, from int64) (p pastValue, err error) {
	if s.buf = s.buf[:0]; value != nil {
		s.buf, err = s.latest.values.serde.Append(s.buf, value)
	}
	return pastValue{from, value != nil, s.buf}, s.latest.failed(err)
}
