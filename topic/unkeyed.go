// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

// NoKey is the key type of a topic whose keys are irrelevant. Any key, including null, is read as a NoKey, and a NoKey is
// written as null. Such records need a new key before they can be grouped.
//
// With [Of] and [Matching], a NoKey is written as one fixed key instead of null. All records then go to one partition,
// and a table of these records has one row.
type NoKey struct{}

// Unkeyed returns the topic with the given name, whose keys are ignored. Values are encoded as in [Of].
func Unkeyed[V any](name string) Topic[NoKey, V] {
	return Topic[NoKey, V](topicdef.Erase(Of[NoKey, V](name).Keys(noKey)).WithPC(topicdef.Caller()).Ref())
}

// readingAnyKey returns the given serde with a Decode that accepts any key, including null. The name and the encoding
// stay the same, because existing stores and topics contain them.
func readingAnyKey(keys serdecore.Untyped) serdecore.Untyped {
	s := serdeconv.Restore[NoKey](keys)
	s.Decode, s.IsNull = noKey.Decode, func(NoKey) bool { return false }
	return serdeconv.Erase(s)
}

var noKey = serde.Serde[NoKey]{
	Name:   "none",
	Append: func(dst []byte, _ NoKey) ([]byte, error) { return dst, nil },
	Decode: func([]byte) (NoKey, error) { return NoKey{}, nil },
	IsNull: func(NoKey) bool { return true },
}
