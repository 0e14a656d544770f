// SPDX-License-Identifier: Apache-2.0

// Package topic names a topic and the types of its records as one value, used
// alike by sources, sinks, clients and tests.
package topic

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"

	"github.com/millrace/millrace/internal/form"
	"github.com/millrace/millrace/internal/remote"
	"github.com/millrace/millrace/serde"
)

// A Topic is the name of a topic with the serdes of its keys and values. It is
// a plain value: copying it is cheap, and its methods change nothing.
type Topic[K, V any] struct {
	name     string
	keys     serde.Serde[K]
	values   serde.Serde[V]
	keyErr   error
	valueErr error
	time     eventTime[V]
	pc       uintptr // of the call that made it
}

// Of returns the topic of that name, its serdes found by type: serde.ForKey
// for the keys and serde.For for the values, which writes structs as MessagePack. For
// structs in JSON there is [JSON], for the keys of windows that Kafka Streams reads
// [Windowed] and [Sessions]. For a topic without keys there is [Unkeyed].
//
// It does not fail: what is wrong is told by Err, and with it by the check of the
// topology that uses the topic.
func Of[K, V any](name string) Topic[K, V] {
	t := Topic[K, V]{name: name, pc: caller()}
	t.keys, t.keyErr = serde.ForKey[K]()
	if keys, ok := any(&t.keys).(*serde.Serde[NoKey]); ok {
		readAnyKey(keys)
	}
	t.values, t.valueErr = byType[V]()
	return t.placed()
}

// JSON returns the topic of that name with values in JSON, as [serde.JSON] writes them.
// Keys are those of [Of], strings as they are and numbers in 8 bytes, but structs and
// arrays are JSON, too: see [serde.JSONKey]. With [NoKey] the keys do not matter.
func JSON[K, V any](name string, options ...serde.JSONOption) Topic[K, V] {
	t := Topic[K, V]{name: name, pc: caller()}
	t.keys, t.keyErr = serde.JSONKey[K]()
	return t.nullForNoKey().Values(serde.JSON[V](options...))
}

// placed tells serdes with a schema registry the name of the topic.
func (t Topic[K, V]) placed() Topic[K, V] {
	t.keys, t.values = serde.At(t.keys, remote.Place{Topic: t.name, Key: true}), serde.At(t.values, remote.Place{Topic: t.name})
	return t
}

// At is [Of] for the packages of this module that make topics for their callers. With [NoKey] the keys do not matter.
func At[K, V any](p remote.Place) Topic[K, V] {
	t := Of[K, V](p.Topic).nullForNoKey()
	var pcs [1]uintptr
	runtime.Callers(3, pcs[:])
	t.pc = pcs[0]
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
	s = serde.At(s, remote.Place{Topic: t.name, Key: true})
	t.keys, t.keyErr = s, errors.Join(given(s), form.CheckKeys(s.Name))
	return t
}

// Values returns t with s for its values.
func (t Topic[K, V]) Values(s serde.Serde[V]) Topic[K, V] {
	s = serde.At(serde.Plain(s), remote.Place{Topic: t.name})
	t.values, t.valueErr = s, given(s)
	return t
}

// byType finds the serde of a topic's values. A type may bring one with an upgrade.
func byType[V any]() (serde.Serde[V], error) {
	s, err := serde.For[V]()
	if err != nil {
		return s, err
	}
	s = serde.Plain(s)
	return s, s.Err
}

// given checks a serde that the program gave.
func given[T any](s serde.Serde[T]) error {
	if s.Err != nil || s.Valid() {
		return s.Err
	}
	return errors.New("the serde given is not valid: it needs Name, Append and Decode")
}

// Name returns the name of the topic.
func (t Topic[K, V]) Name() string { return t.name }

// KeySerde returns the serde of the keys. It is not valid if Err is not nil
// because of it.
func (t Topic[K, V]) KeySerde() serde.Serde[K] { return t.keys }

// ValueSerde returns the serde of the values. It is not valid if Err is not nil
// because of it.
func (t Topic[K, V]) ValueSerde() serde.Serde[V] { return t.values }

// Err returns what is wrong with the topic, all problems joined, or nil: a name
// that Kafka would refuse, or a type without an encoding.
func (t Topic[K, V]) Err() error {
	errs := []error{CheckName(t.name)}
	if t.keyErr != nil {
		errs = append(errs, fmt.Errorf("topic %q: keys: %w", t.name, t.keyErr))
	}
	if t.valueErr != nil {
		errs = append(errs, fmt.Errorf("topic %q: values: %w", t.name, t.valueErr))
	}
	if t.time.err != nil {
		errs = append(errs, fmt.Errorf("topic %q: %w", t.name, t.time.err))
	}
	return errors.Join(errs...)
}

// Site returns where the function that made t was called, as "file:line", for messages. It is empty
// for the zero Topic.
func (t Topic[K, V]) Site() string {
	if t.pc == 0 {
		return ""
	}
	frame, _ := runtime.CallersFrames([]uintptr{t.pc}).Next()
	return frame.File + ":" + strconv.Itoa(frame.Line)
}
