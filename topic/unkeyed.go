// SPDX-License-Identifier: Apache-2.0

package topic

import "github.com/millrace/millrace/serde"

// NoKey is the key type of a topic whose keys do not matter: it reads any key,
// also none, and writes none. It is always a null: grouping needs another key.
type NoKey struct{}

// Unkeyed is the topic of that name whose keys do not matter; V is encoded as
// in [Of].
func Unkeyed[V any](name string) Topic[NoKey, V] {
	t := Of[NoKey, V](name)
	t.pc = caller()
	return t
}

// keysBy returns the serde of NoKey, or for any other type the one that find returns.
func keysBy[K any](find func() (serde.Serde[K], error)) (serde.Serde[K], error) {
	if none, ok := any(noKey).(serde.Serde[K]); ok {
		return none, nil
	}
	return find()
}

var noKey = serde.Serde[NoKey]{
	Name:   "none",
	Append: func(dst []byte, _ NoKey) ([]byte, error) { return dst, nil },
	Decode: func([]byte) (NoKey, error) { return NoKey{}, nil },
	IsNull: func(NoKey) bool { return true },
}
