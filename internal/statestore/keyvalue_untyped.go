// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/slab"

// The DSL's common table operators have no type parameters. They use the methods in this file, which mirror those of
// [KeyValueStore] with keys and values as pointers in an any. A nil value means no value. A returned value is valid
// until the next call on the store, and must not be modified.

// An Entry is a [Cell] without its value.
type Entry = entry

// Lent is [Cell.Lent].
func (e *entry) Lent() bool { return e.state&cellLent != 0 }

// Entry is [KeyValueStore.Cell].
func (s *KeyValueCore) Entry(key any) (*Entry, error) { return s.cellOf(s.EncodeKey(key)) }

// EntryAt is Entry for an encoded key.
func (s *KeyValueCore) EntryAt(key []byte) (*Entry, error) { return s.cell(key) }

// Value returns the value of e.
func (s *KeyValueCore) Value(e *Entry) any { return s.pointer(e.value(), e.OK) }

func (s *core) pointer(v slab.Ref, ok bool) any {
	if !ok {
		return nil
	}
	return s.values.slab.Pointer(v)
}

// Get is [KeyValueStore.Get].
func (s *KeyValueCore) Get(key any) (value any, timestamp int64, err error) {
	v, timestamp, ok, err := s.get(s.EncodeKey(key))
	return s.pointer(v, ok), timestamp, err
}

// Set is [KeyValueStore.Set], or Unset if value is nil.
func (s *KeyValueCore) Set(e *Entry, value any, timestamp int64) {
	if value == nil {
		s.unset(e, timestamp)
		return
	}
	s.values.Copy(s.values.slab.Pointer(e.value()), value)
	s.set(e, timestamp)
}

// Put is [KeyValueStore.Put], or Delete if value is nil.
func (s *KeyValueCore) Put(key, value any, timestamp int64) error {
	e, err := s.cellForWrite(s.EncodeKey(key))
	if err == nil {
		s.Set(e, value, timestamp)
	}
	return err
}

// OldOf is [KeyValueStore.OldOf].
func (s *KeyValueCore) OldOf(e *Entry) (any, error) {
	v, _, ok, err := s.oldOf(e)
	return s.pointer(v, ok), err
}

// EachDirty is [KeyValueStore.EachDirty]. It sets *key before each call.
func (s *KeyValueCore) EachDirty(key any, fn func(*Entry) error) error {
	return s.eachDirty(func(k []byte, e *entry) error {
		if err := s.DecodeKey(key, k); err != nil {
			return s.failed(err)
		}
		return fn(e)
	})
}
