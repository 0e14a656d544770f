// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/serde"
)

// CheckRow returns why the store could not use a row that another program has encoded: key or value cannot be decoded,
// or the store would look for the key under other bytes. Any goroutine may call it.
func (s *KeyValueStore[K, V]) CheckRow(key, value []byte) error {
	return checkRow(s.keys, s.c.values, key, value)
}

// CheckRow is [KeyValueStore.CheckRow]. The key is without its window.
func (s *WindowStore[K, V]) CheckRow(key, value []byte) error {
	return checkRow(s.keys.Serde, s.c.values, key, value)
}

// CheckRow is [KeyValueStore.CheckRow]. The key is without its session.
func (s *SessionStore[K, V]) CheckRow(key, value []byte) error {
	return checkRow(s.keys.Serde, s.c.values, key, value)
}

func checkRow[K, V any](keys serde.Serde[K], values serde.Serde[V], k, value []byte) error {
	key, _, err := decodeRow(keys, values, k, value)
	if err != nil {
		return err
	}
	again, err := keys.Encode(key)
	if err == nil && !bytes.Equal(again, k) {
		err = fmt.Errorf("%s writes the key %.100q as %.100q, so the row would not be found", keys.Name, k, again)
	}
	return err
}
