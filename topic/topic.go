// SPDX-License-Identifier: Apache-2.0

// Package topic names a topic and the types of its records as one value, used
// alike by sources, sinks, clients and tests.
package topic

import (
	"runtime"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/serde"
)

// A Topic is the name of a topic with the serdes of its keys and values. It is
// a plain value: copying it is cheap, and its methods change nothing.
type Topic[K, V any] struct {
	of *Untyped // never changed; nil in the zero Topic
}

// Of returns the topic of that name, its serdes found by type: serde.ForKey
// for the keys and serde.For for the values, which writes structs as MessagePack. For
// structs in JSON there is [JSON], for the keys of windows that Kafka Streams reads
// [Windowed] and [Sessions]. For a topic without keys there is [Unkeyed].
//
// It does not fail: what is wrong is told by Err, and with it by the check of the
// topology that uses the topic.
func Of[K, V any](name string) Topic[K, V] {
	return Topic[K, V]{byType(name, serde.TypeOf[K](), serde.TypeOf[V](), caller())}
}

// JSON returns the topic of that name with values in JSON, as [serde.JSON] writes them.
// Keys are those of [Of], strings as they are and numbers in 8 bytes, but structs and
// arrays are JSON, too: see [serde.JSONKey]. With [NoKey] the keys do not matter.
func JSON[K, V any](name string, options ...serde.JSONOption) Topic[K, V] {
	return Topic[K, V]{inJSON(name, serde.TypeOf[K](), serde.TypeOf[V](), options, caller())}
}

// At is [Of] for the packages of this module that make topics for their callers. With [NoKey] the keys do not matter.
func At[K, V any](p schemabinding.Place) Topic[K, V] {
	t := Of[K, V](p.Topic)
	t.of.nullForNoKey() // nobody else has it yet
	var pcs [1]uintptr
	runtime.Callers(3, pcs[:])
	t.of.pc = pcs[0]
	return t
}

// caller is where the function that calls it was called.
func caller() uintptr {
	var pcs [1]uintptr
	runtime.Callers(3, pcs[:])
	return pcs[0]
}

// Keys returns t with s for its keys. The engine compares keys by their bytes:
// s must write equal keys as equal bytes.
func (t Topic[K, V]) Keys(s serde.Serde[K]) Topic[K, V] {
	return Topic[K, V]{t.of.withKeys(serde.Erase(s))}
}

// Values returns t with s for its values.
func (t Topic[K, V]) Values(s serde.Serde[V]) Topic[K, V] {
	return Topic[K, V]{t.of.withValues(serde.Erase(s))}
}

// Name returns the name of the topic.
func (t Topic[K, V]) Name() string { return t.of.orZero().Name }

// KeySerde returns the serde of the keys. It is not valid if Err is not nil
// because of it.
func (t Topic[K, V]) KeySerde() serde.Serde[K] { return serde.Restore[K](t.of.orZero().Keys) }

// ValueSerde returns the serde of the values. It is not valid if Err is not nil
// because of it.
func (t Topic[K, V]) ValueSerde() serde.Serde[V] { return serde.Restore[V](t.of.orZero().Values) }

// Err returns what is wrong with the topic, all problems joined, or nil: a name
// that Kafka would refuse, or a type without an encoding.
func (t Topic[K, V]) Err() error { return t.of.orZero().Err() }

// Site returns where the function that made t was called, as "file:line", for messages. It is empty
// for the zero Topic.
func (t Topic[K, V]) Site() string { return t.of.orZero().Site() }
