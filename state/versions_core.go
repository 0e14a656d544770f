// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/millrace/millrace/state/internal/slab"

// A versionedCore is a [VersionedStore] without types. Its methods take the results of [typedKeys.encode].
type versionedCore struct {
	latest  *KeyValueCore
	past    history
	refused func(by int64)
	buf     []byte // an encoded value; reused
}

// A foundVersion is a [Version] whose value is valid until the next call.
type foundVersion struct {
	value    slab.Ref
	from, to int64
}

func (s *versionedCore) asOf(key []byte, err error, at int64) (v foundVersion, ok bool, _ error) {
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
	err = s.latest.values.funcs.decode(s.latest.passed, p.value)
	return foundVersion{s.latest.passed, p.from, to}, err == nil, s.latest.failed(err)
}

// sinceOf returns when the latest value began, or Latest if there is none.
func sinceOf(e *entry) int64 {
	if !e.OK {
		return Latest
	}
	return e.Timestamp
}

func (s *versionedCore) changedAfter(key []byte, err error, at int64) (bool, error) {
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

// admit returns the entry of a key that changes at a time, unless that is before the history.
func (s *versionedCore) admit(key []byte, err error, from int64) (e *entry, refused bool, _ error) {
	if late := s.past.admit(from); late > 0 {
		if s.refused != nil {
			s.refused(late)
		}
		return nil, true, nil
	}
	e, err = s.latest.cellOf(key, err)
	return e, false, err
}

// write gives the key of an entry the passed value from a time on, or none if ok is false. It returns when that value ends.
func (s *versionedCore) write(key []byte, e *entry, ok bool, from int64) (to int64, err error) {
	latest, since := s.latest, sinceOf(e)
	to, ok = Latest, ok && !latest.values.isNull(latest.passed)
	old := e.lend()
	var p pastValue
	switch {
	case from < since:
		if p, err = s.encode(latest.passed, ok, from); err == nil {
			to, err = s.past.insert(key, p, since)
		}
	case from > since:
		if p, err = s.encode(old, true, since); err == nil {
			err = s.past.keep(key, p, from)
		}
	}
	switch {
	case err != nil || to < Latest:
		return to, err
	case ok:
		latest.values.slab.Copy(e.value(), latest.passed)
		latest.set(e, from)
		return to, nil
	case e.OK:
		latest.unset(e, from)
	}
	return to, s.past.end(key, from)
}

// encode returns a value as the history has it, valid until the next call.
func (s *versionedCore) encode(v slab.Ref, ok bool, from int64) (p pastValue, err error) {
	if s.buf = s.buf[:0]; ok {
		s.buf, err = s.latest.values.append(s.buf, v)
	}
	return pastValue{from, ok, s.buf}, s.latest.failed(err)
}
