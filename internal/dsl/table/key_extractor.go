// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A keyExtractor computes a second key from a row: its group key, or the foreign key of a join.
type keyExtractor[K, V, K2 any] struct {
	of   func(K, V) K2
	keys serde.Serde[K2]
}

// row returns the second key of a row, and encodes it into buf. ok is false if there is no row, or if that key is null.
func (k *keyExtractor[K, V, K2]) row(key K, row opt.V[V], buf *[]byte) (other K2, ok bool, err error) {
	if !row.OK {
		return other, false, nil
	}
	other = k.of(key, row.Value)
	if k.keys.IsNull != nil && k.keys.IsNull(other) {
		return other, false, nil
	}
	*buf, err = k.keys.Append((*buf)[:0], other)
	return other, err == nil, err
}
