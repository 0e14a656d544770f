// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"

	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// EncodeKey returns the bytes of the key that p points to, valid until the next call. The caller does not change them.
func (s *core) EncodeKey(p any) ([]byte, error) {
	switch {
	case s.keys.plain:
		return rawbytes.BytesAt(p), nil
	case s.keys.serde.IsNull(p):
		return nil, encodingFailed(s.name, "key", serde.ErrNull)
	}
	b, err := s.keys.serde.Append(s.keyScratch[:0], p)
	if err != nil {
		return nil, encodingFailed(s.name, "encode key", err)
	}
	if cap(b) > cap(s.keyScratch) {
		s.keyScratch = b
	}
	return b, nil
}

// DecodeKey reads a key into *p. It is safe for concurrent use.
func (s *core) DecodeKey(p any, key []byte) error {
	if err := s.keys.decode(p, key); err != nil {
		return fmt.Errorf("decode key %x: %w", key, err)
	}
	return nil
}

// typedKeys encodes and decodes the keys of a typed store, for its worker.
type typedKeys[K any] struct {
	c   *core
	key K // scratch: passed to the serde by pointer
}

// encode is [core.EncodeKey].
func (t *typedKeys[K]) encode(key K) ([]byte, error) {
	if t.c.keys.plain {
		return rawbytes.Bytes(&key), nil
	}
	t.key = key
	return t.c.EncodeKey(&t.key)
}

func (t *typedKeys[K]) decode(b []byte) (K, error) {
	err := t.c.DecodeKey(&t.key, b)
	return t.key, t.c.failed(err)
}

func encodingFailed(store, what string, err error) error {
	return failedIn(store, fmt.Errorf("%s: %w", what, err))
}

// bounds are the first and the last encoded key of a scan. A nil bound leaves that end open.
type bounds struct {
	first, last []byte
	err         error // of their encoding
}

// oneKeyOnly returns the bounds of a scan of one key.
func oneKeyOnly(key []byte) bounds {
	if key == nil {
		key = []byte{}
	}
	return bounds{first: key, last: key}
}

// only returns the bounds of a scan of one key, valid until the next call of encode.
func (t *typedKeys[K]) only(key K) bounds {
	k, err := t.encode(key)
	if err != nil {
		return t.bounds(opt.V[K]{Value: key, OK: true}, opt.V[K]{}) // to get the error in the form that a scan reports
	}
	return oneKeyOnly(k)
}

// bounds encodes the ends of a scan. It is safe for concurrent use.
func (t *typedKeys[K]) bounds(from, to opt.V[K]) (b bounds) {
	if from.OK {
		b.first, b.err = t.c.encodeBound(new(from.Value))
	}
	if to.OK && b.err == nil {
		b.last, b.err = t.c.encodeBound(new(to.Value))
	}
	return b
}

// encodeBound returns a copy of the bytes of the key that p points to. It is safe for concurrent use.
func (s *core) encodeBound(p any) ([]byte, error) {
	key, err := s.keys.serde.Encode(p)
	switch {
	case err != nil:
		return nil, fmt.Errorf("encode bound: %w", err)
	case key == nil:
		return nil, fmt.Errorf("bound: %w", serde.ErrNull)
	}
	return key, nil
}
