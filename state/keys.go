// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/millrace/millrace/internal/keyorder"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/serde"
)

// rowKeys is the serde of the keys of a store whose rows have a time.
type rowKeys[K, V any] struct {
	serde.Serde[K]
	order func() keyorder.Encoding
	plain bool   // a key is its own encoding
	room  []byte // belongs to the worker
}

func rowKeysOf[K, V any](keys serde.Serde[K]) rowKeys[K, V] {
	return rowKeys[K, V]{Serde: verbatim.Guarded(keys), order: orderOf(keys), plain: verbatim.Encodes(keys)}
}

// encode returns the bytes of key, valid until the next call. The caller does not change them. Each use of the store
// begins here, so it first reads the store's clock if necessary.
func (e *rowKeys[K, V]) encode(s *core[V], key K) ([]byte, error) {
	if err := s.ensureClock(); err != nil {
		return nil, err
	}
	if e.plain {
		return verbatim.Bytes(&key), nil
	}
	b, err := appendKey(e.room[:0], &e.Serde, key)
	if cap(b) > cap(e.room) {
		e.room = b
	}
	return b, s.failed(err)
}

// appendKey appends the encoded key to dst.
func appendKey[K any](dst []byte, keys *serde.Serde[K], key K) ([]byte, error) {
	if keys.IsNull != nil && keys.IsNull(key) {
		return dst, fmt.Errorf("key: %w", serde.ErrNull)
	}
	b, err := keys.Append(dst, key)
	if err != nil {
		return dst, fmt.Errorf("encode key: %w", err)
	}
	return b, nil
}
