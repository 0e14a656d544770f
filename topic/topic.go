// SPDX-License-Identifier: Apache-2.0

// Package topic declares a Kafka topic, with the types and serdes of its keys and values, as one value. Sources, sinks, clients
// and tests all use the same declaration.
package topic

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

// A Topic is the name of a topic with the serdes of its keys and values. It is immutable and cheap to copy.
type Topic[K, V any] topicdef.Ref

// Of returns the topic with the given name and the default serdes: [serde.ForKey] for keys, and [serde.For] for values, which
// encodes structs as MessagePack. For JSON, use [JSON]. For windowed keys in the format of Kafka Streams, use [Windowed] or
// [Sessions]. For a topic without keys, use [Unkeyed].
//
// Of never fails. [Topic.Err] reports any problem, and so does the check of a topology that uses the topic.
func Of[K, V any](name string) Topic[K, V] {
	return Topic[K, V](byType(name, serdecore.TypeOf[K](), serdecore.TypeOf[V](), topicdef.Caller()).Ref())
}

func byType(name string, key, value serdecore.Type, pc uintptr) *topicdef.Untyped {
	t := &topicdef.Untyped{Name: name, PC: pc}
	if t.Keys, t.KeyErr = serdecore.Find(key, true); key.Reflect() == reflect.TypeFor[NoKey]() {
		t.Keys = readingAnyKey(t.Keys)
	}
	t.FindValues(value)
	return t
}

// JSON returns the topic with the given name and JSON values: see [serde.JSON]. Keys that are structs or arrays are
// JSON too: see [serde.JSONKey]. Other keys are encoded as in [Of], so strings are unchanged and an int64 takes 8
// bytes. With [NoKey], keys are ignored.
func JSON[K, V any](name string, options ...serde.JSONOption) Topic[K, V] {
	return Topic[K, V](inJSON(name, serdecore.TypeOf[K](), serdecore.TypeOf[V](), options, topicdef.Caller()).Ref())
}

func inJSON(name string, key, value serdecore.Type, options []serde.JSONOption, pc uintptr) *topicdef.Untyped {
	t := &topicdef.Untyped{Name: name, PC: pc}
	if t.Keys, t.KeyErr = serdecore.JSONKeyOf(key); key.Reflect() == reflect.TypeFor[NoKey]() {
		t.Keys, t.KeyErr = serdeconv.Erase(noKey), nil
	}
	return t.WithValues(serdecore.JSONOf(value, slices.Contains(options, serde.OnlyKnownFields)))
}

// Keys returns a copy of t that uses s for keys. The engine compares keys by their bytes, so s must encode equal keys as equal
// bytes.
func (t Topic[K, V]) Keys(s serde.Serde[K]) Topic[K, V] {
	return Topic[K, V](topicdef.Ref(t).Definition().WithKeys(serdeconv.Erase(s)).Ref())
}

// Values returns a copy of t that uses s for values.
func (t Topic[K, V]) Values(s serde.Serde[V]) Topic[K, V] {
	return Topic[K, V](topicdef.Ref(t).Definition().WithValues(serdeconv.Erase(s)).Ref())
}

// Name returns the name of the topic.
func (t Topic[K, V]) Name() string { return topicdef.Ref(t).Definition().Name }

// KeySerde returns the serde of the keys. It is not valid if Err reports a problem with the keys.
func (t Topic[K, V]) KeySerde() serde.Serde[K] {
	return serdeconv.Restore[K](topicdef.Ref(t).Definition().Keys)
}

// ValueSerde returns the serde of the values. It is not valid if Err reports a problem with the values.
func (t Topic[K, V]) ValueSerde() serde.Serde[V] {
	return serdeconv.Restore[V](topicdef.Ref(t).Definition().Values)
}

// Err returns all problems of the declaration as one error, or nil. Examples are a name that Kafka would reject, and a type
// that has no encoding.
func (t Topic[K, V]) Err() error { return topicdef.Ref(t).Definition().Err() }
