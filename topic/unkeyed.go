// SPDX-License-Identifier: Apache-2.0

package topic

import "github.com/millrace/millrace/serde"

// NoKey is the key type of a topic whose keys do not matter: it reads any key,
// also none, and writes none. It is a null: grouping needs another key.
//
// Only [Of] and [Matching] treat it as one key that all records share. They write that
// key, so all records go to one partition, and a table of them has one row there.
type NoKey struct{}

// Unkeyed is the topic of that name whose keys do not matter; V is encoded as
// in [Of].
func Unkeyed[V any](name string) Topic[NoKey, V] {
	t := Of[NoKey, V](name).Keys(noKey)
	t.pc = caller()
	return t
}

// nullForNoKey returns t, with null keys if they are of the type NoKey.
func (t Topic[K, V]) nullForNoKey() Topic[K, V] {
	if none, ok := any(noKey).(serde.Serde[K]); ok {
		t.keys, t.keyErr = none, nil
	}
	return t
}

// readAnyKey lets keys read any key and a null. Its name and its bytes stay, because stores and topics hold them.
func readAnyKey(keys *serde.Serde[NoKey]) {
	keys.Decode, keys.IsNull = noKey.Decode, func(NoKey) bool { return false }
}

var noKey = serde.Serde[NoKey]{
	Name:   "none",
	Append: func(dst []byte, _ NoKey) ([]byte, error) { return dst, nil },
	Decode: func([]byte) (NoKey, error) { return NoKey{}, nil },
	IsNull: func(NoKey) bool { return true },
}
