// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// Topic returns a topic whose values use a schema registry. Its keys are encoded as in [topic.Of], except that a
// [topic.NoKey] is written as a null. pc is the program counter of the user's call that declares the topic.
func Topic[K, V any](name string, values serde.Serde[V], pc uintptr) topic.Topic[K, V] {
	t := topic.Of[K, V](name)
	if null, ok := any(topic.Unkeyed[string](name).KeySerde()).(serde.Serde[K]); ok {
		t = t.Keys(null)
	}
	return topic.Topic[K, V](topicdef.Erase(t.Values(values)).WithPC(pc).Ref())
}
