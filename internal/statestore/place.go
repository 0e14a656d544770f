// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// The methods in this file encode and decode the bytes of a [RawView]. A place identifies a row: it is the encoded key
// with the times of the row's window or session. The methods use only the store's serdes, so they are safe for
// concurrent use, and work on an empty store.

// EncodeKey returns the bytes of a key.
func (s *KeyValueStore[K, V]) EncodeKey(key K) ([]byte, error) {
	return s.c.encodeBound(&key)
}

// EncodeKey returns the bytes of a key.
func (s *WindowStore[K, V]) EncodeKey(key K) ([]byte, error) {
	return s.c.encodeBound(&key)
}

// EncodeKey returns the bytes of a key.
func (s *SessionStore[K, V]) EncodeKey(key K) ([]byte, error) {
	return s.c.encodeBound(&key)
}

// DecodeValue reads a value.
func (s *KeyValueStore[K, V]) DecodeValue(value []byte) (V, error) {
	var v V
	err := s.c.values.decode(&v, value)
	return v, valueError(err)
}

// DecodeRow reads a row from its place and value.
func (s *KeyValueStore[K, V]) DecodeRow(place, value []byte) (key K, v V, err error) {
	err = s.c.decodeRow(&key, &v, place, value)
	return key, v, err
}

// Split implements [Readable].
func (s *KeyValueCore) Split(place []byte) (key []byte, start, end int64, err error) {
	return place, 0, 0, nil
}

// Split implements [Readable].
func (s *WindowCore) Split(place []byte) (key []byte, start, end int64, err error) {
	if key, start, err = s.rows.ParsePlace(place); err != nil {
		return nil, 0, 0, fmt.Errorf("row at %x: %w: %w", place, ErrDamaged, err)
	}
	return key, start, s.options.End(start), nil
}

// Split implements [Readable].
func (s *SessionCore) Split(place []byte) (key []byte, start, end int64, err error) {
	if key, end, start, err = s.rows.ParsePlace(place); err != nil {
		return nil, 0, 0, fmt.Errorf("row at %x: %w: %w", place, ErrDamaged, err)
	}
	return key, start, end, nil
}

// DecodeRow reads a row from its place and value, and the start of its window.
func (s *WindowStore[K, V]) DecodeRow(place, value []byte) (key K, start int64, v V, err error) {
	k, start, _, err := s.c.Split(place)
	if err != nil {
		return key, 0, v, err
	}
	err = s.c.decodeRow(&key, &v, k, value)
	return key, start, v, err
}

// DecodeRow reads a row from its place and value, and the start and end of its session.
func (s *SessionStore[K, V]) DecodeRow(place, value []byte) (key K, start, end int64, v V, err error) {
	k, start, end, err := s.c.Split(place)
	if err != nil {
		return key, 0, 0, v, err
	}
	err = s.c.decodeRow(&key, &v, k, value)
	return key, start, end, v, err
}

// decodeRow decodes a row. For a tombstone, whose value is nil, it decodes only the key.
func (s *core) decodeRow(key, v any, k, value []byte) error {
	if err := s.DecodeKey(key, k); err != nil || value == nil {
		return err
	}
	return valueError(s.values.decode(v, value))
}
