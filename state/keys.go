// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// typedKeys encodes and decodes the keys of a typed store.
type typedKeys[K any] struct {
	serde *serde.Serde[K] // nil: the store has other keys
	plain bool            // a key is its own encoding
	store string
	room  []byte // belongs to the worker
}

func keysOf[K any](c *core) typedKeys[K] {
	return typedKeys[K]{serde: serdeIn[K](&c.keys), plain: c.keys.plain, store: c.name, room: []byte{}}
}

// encode returns the bytes of key, valid until the next call. The caller does not change them.
func (t *typedKeys[K]) encode(key K) ([]byte, error) {
	switch {
	case t.plain:
		return verbatim.Bytes(&key), nil
	case t.serde.IsNull != nil && t.serde.IsNull(key):
		return nil, encodingFailed(t.store, "key", serde.ErrNull)
	}
	b, err := t.serde.Append(t.room[:0], key)
	if err != nil {
		return nil, encodingFailed(t.store, "encode key", err)
	}
	if cap(b) > cap(t.room) {
		t.room = b
	}
	return b, nil
}

func encodingFailed(store, what string, err error) error {
	return failedIn(store, fmt.Errorf("%s: %w", what, err))
}

// decode returns a key. Any goroutine may call it.
func (t *typedKeys[K]) decode(b []byte) (K, error) {
	key, err := t.serde.Decode(b)
	return key, keyError(b, err)
}

// bounds are the first and the last encoded key of a scan. Nil leaves an end open.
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
		return t.bounds(opt.Some(key), opt.Some(key)) // with the error of a scan
	}
	return oneKeyOnly(k)
}

// bounds encodes the ends of a scan. Any goroutine may call it.
func (t *typedKeys[K]) bounds(from, to opt.V[K]) (b bounds) {
	if from.OK {
		b.first, b.err = checkBound(t.serde.Encode(from.Value))
	}
	if to.OK && b.err == nil {
		b.last, b.err = checkBound(t.serde.Encode(to.Value))
	}
	return b
}

// checkBound takes the result of [serde.Serde.Encode], and rejects a null.
func checkBound(key []byte, err error) ([]byte, error) {
	switch {
	case err != nil:
		return nil, fmt.Errorf("encode bound: %w", err)
	case key == nil:
		return nil, fmt.Errorf("bound: %w", serde.ErrNull)
	}
	return key, nil
}
