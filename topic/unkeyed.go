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
	t.of.pc = caller()
	return t
}

// nullForNoKey gives t null keys if they are of the type NoKey.
func (t *Untyped) nullForNoKey() {
	if t.Keys.Type == serde.TypeOf[NoKey]() {
		t.Keys, t.keyErr = serde.Erase(noKey), nil
	}
}

// readingAnyKey lets keys read any key and a null. Its name and its bytes stay, because stores and topics hold them.
func readingAnyKey(keys serde.Untyped) serde.Untyped {
	s := serde.Restore[NoKey](keys)
	s.Decode, s.IsNull = noKey.Decode, func(NoKey) bool { return false }
	return serde.Erase(s)
}

var noKey = serde.Serde[NoKey]{
	Name:   "none",
	Append: func(dst []byte, _ NoKey) ([]byte, error) { return dst, nil },
	Decode: func([]byte) (NoKey, error) { return NoKey{}, nil },
	IsNull: func(NoKey) bool { return true },
}
