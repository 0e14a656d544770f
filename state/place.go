// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/millrace/millrace/serde"
)

// The methods here read and write what a [RawView] gives and takes. They use nothing but the encodings of the
// store: any goroutine may call them, also of a store that is never filled.

// EncodeKey returns the bytes of a key.
func (s *KeyValueStore[K, V]) EncodeKey(key K) ([]byte, error) { return encodeBound(s.keys, key) }

// EncodeKey returns the bytes of a key.
func (s *WindowStore[K, V]) EncodeKey(key K) ([]byte, error) { return encodeBound(s.keys.Serde, key) }

// EncodeKey returns the bytes of a key.
func (s *SessionStore[K, V]) EncodeKey(key K) ([]byte, error) { return encodeBound(s.keys.Serde, key) }

// DecodeValue reads a value.
func (s *KeyValueStore[K, V]) DecodeValue(value []byte) (V, error) {
	v, err := s.c.values.Decode(value)
	if err != nil {
		err = fmt.Errorf("decode value: %w", err)
	}
	return v, err
}

// DecodeRow reads a row from its place and value.
func (s *KeyValueStore[K, V]) DecodeRow(place, value []byte) (key K, v V, err error) {
	return decodeRow(s.keys, s.c.values, place, value)
}

// Texts implements [Readable].
func (s *KeyValueStore[K, V]) Texts() (keys, values serde.Text) {
	return s.keys.Text(), s.c.values.Text()
}

// Texts implements [Readable].
func (s *WindowStore[K, V]) Texts() (keys, values serde.Text) {
	return s.keys.Text(), s.c.values.Text()
}

// Texts implements [Readable].
func (s *SessionStore[K, V]) Texts() (keys, values serde.Text) {
	return s.keys.Text(), s.c.values.Text()
}

// Split implements [Readable].
func (s *KeyValueStore[K, V]) Split(place []byte) (key []byte, start, end int64, err error) {
	return place, 0, 0, nil
}

// Split implements [Readable].
func (s *WindowStore[K, V]) Split(place []byte) (key []byte, start, end int64, err error) {
	if key, start, err = s.layout.ParsePlace(place); err != nil {
		return nil, 0, 0, fmt.Errorf("row at %x: %w: %w", place, ErrDamaged, err)
	}
	return key, start, s.options.End(start), nil
}

// Split implements [Readable].
func (s *SessionStore[K, V]) Split(place []byte) (key []byte, start, end int64, err error) {
	if key, end, start, err = s.layout.ParsePlace(place); err != nil {
		return nil, 0, 0, fmt.Errorf("row at %x: %w: %w", place, ErrDamaged, err)
	}
	return key, start, end, nil
}

// DecodeRow reads a row from its place and value, and the start of its window.
func (s *WindowStore[K, V]) DecodeRow(place, value []byte) (key K, start int64, v V, err error) {
	k, start, _, err := s.Split(place)
	if err != nil {
		return key, 0, v, err
	}
	key, v, err = decodeRow(s.keys.Serde, s.c.values, k, value)
	return key, start, v, err
}

// DecodeRow reads a row from its place and value, and the start and end of its session.
func (s *SessionStore[K, V]) DecodeRow(place, value []byte) (key K, start, end int64, v V, err error) {
	k, start, end, err := s.Split(place)
	if err != nil {
		return key, 0, 0, v, err
	}
	key, v, err = decodeRow(s.keys.Serde, s.c.values, k, value)
	return key, start, end, v, err
}

// decodeRow reads a row; of one that was deleted, whose value is nil, only the key.
func decodeRow[K, V any](keys serde.Serde[K], values serde.Serde[V], k, value []byte) (key K, v V, err error) {
	if key, err = keys.Decode(k); err != nil {
		return key, v, fmt.Errorf("decode key %x: %w", k, err)
	}
	if value == nil {
		return key, v, nil
	}
	if v, err = values.Decode(value); err != nil {
		return key, v, fmt.Errorf("decode value: %w", err)
	}
	return key, v, nil
}

var (
	_ Readable = (*KeyValueStore[string, int64])(nil)
	_ Readable = (*WindowStore[string, int64])(nil)
	_ Readable = (*SessionStore[string, int64])(nil)
)
