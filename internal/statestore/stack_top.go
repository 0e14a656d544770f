// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
)

// A top is an upper bound of the keys in a base. New keys often come in ascending order: ids from a counter or a
// clock, and rows of a new segment of time. Looking for a key above the bound costs no read of the base.
type top struct {
	key    []byte
	empty  bool  // the base has no key
	passed int64 // lookups that ended here
	known  bool  // false until the base is asked, and after a restore has written to it
}

// beyondBase reports whether the base has neither key nor a greater one. After an error it reports false, and leaves
// the error to the caller's read.
func (s *stack) beyondBase(key []byte) bool {
	if !s.top.known {
		it, err := s.base.Iterate(nil, nil, Backward)
		if err != nil {
			return false
		}
		if s.top.key, s.top.empty = s.top.key[:0], !it.Next(); !s.top.empty {
			s.top.key = append(s.top.key, it.Key()...)
		}
		s.top.known = errors.Join(it.Err(), it.Close()) == nil
	}
	return s.top.known && bytes.Compare(key, s.top.key) > 0
}

// emptyBase reports whether the base certainly has no key.
func (s *stack) emptyBase() bool {
	s.beyondBase(nil)
	return s.top.known && s.top.empty
}

// raise notes a key that is written to the base.
func (t *top) raise(key []byte) {
	if t.empty = false; bytes.Compare(key, t.key) > 0 {
		t.key = append(t.key[:0], key...)
	}
}
