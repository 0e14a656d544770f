// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
)

// A keyBound is an upper bound of the keys in a backing store. New keys often come in ascending order: ids from a
// counter or a clock, or rows of a new time segment. A lookup above the bound needs no read.
type keyBound struct {
	key    []byte
	empty  bool  // the backing store has no key
	passed int64 // lookups that needed no read, because their key was above the bound
	known  bool  // false until the first lookup, and again after a restore has written rows
}

// beyondBase reports whether key is greater than all keys of the backing store. After an error it returns false, so the
// caller's own read reports the error.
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

// emptyBase reports whether the backing store certainly has no key.
func (s *stack) emptyBase() bool {
	s.beyondBase(nil)
	return s.top.known && s.top.empty
}

// raise extends the bound to a key that is written to the backing store.
func (t *keyBound) raise(key []byte) {
	if t.empty = false; bytes.Compare(key, t.key) > 0 {
		t.key = append(t.key[:0], key...)
	}
}
