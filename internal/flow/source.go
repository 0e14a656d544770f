// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Source adds a source of a topic. A null that K or V cannot carry is dropped
// and counted.
func Source[K, V any](t *processor.Topology, topic string, internal bool, keys serde.Serde[K], values serde.Serde[V]) Stream[K, V] {
	return SourceAt(t, topic, internal, keys, values, nil, nil)
}

// A TimeOf gives the event time of a record, in ms since the Unix epoch, negative to
// drop it. partitionTime is the highest time before it in its partition, or -1.
type TimeOf[K, V any] = func(r processor.Record[K, V], partitionTime int64) int64

// A Wanted reports whether a source decodes the value of a record and passes it on.
type Wanted[K any] = func(key K, headers processor.Headers) bool

// SourceAt is Source with an event time other than the records' own, and for some of the records. Each may be nil.
func SourceAt[K, V any](t *processor.Topology, topic string, internal bool, keys serde.Serde[K], values serde.Serde[V], time TimeOf[K, V], wanted Wanted[K]) Stream[K, V] {
	n := &plan.Node{
		Kind: plan.Source, Op: "source", Site: plan.Site(), Topic: topic, Internal: internal, Extracts: time != nil,
		KeySuffix: keys.Suffix, Keys: textOf(keys), Values: textOf(values),
	}
	keyPointers, keysOK := pointers.Of[K]()
	valuePointers, valuesOK := pointers.Of[V]()
	keeps := new(atomic.Bool)
	keeps.Store(!keysOK || !valuesOK)
	n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
		s := source[K, V]{env: env, node: n, keys: keys, values: values, time: time, wanted: wanted, next: withoutSchemaHeaders(n, Fan[K, V](env, n, outs))}
		s.keeps, s.keyPointers = keeps, keyPointers
		if time == nil && !slices.ContainsFunc(n.Children, func(c *plan.Node) bool { return !c.IgnoresValues }) {
			s.values.Decode = inPlace(values.Decode)
		} else {
			s.valuePointers = valuePointers
		}
		in := plan.Input{Decode: s.decode, Run: s.run, Keeps: keeps.Load}
		if time == nil {
			in.Take = s.take
		}
		return in, nil
	}
	return readsSchemas(Stream[K, V]{T: t, Node: t.Graph().Add(n), Keys: keys, Values: values})
}

// inPlace returns decode without its copy if it is that of [serde.Bytes] or [serde.String], and else decode. A value
// that is kept would keep the whole fetch in memory.
func inPlace[V any](decode func([]byte) (V, error)) func([]byte) (V, error) {
	var view any
	switch reflect.ValueOf(decode).Pointer() {
	case reflect.ValueOf(serde.Bytes.Decode).Pointer():
		view = func(src []byte) ([]byte, error) { return src, nil }
	case reflect.ValueOf(serde.String.Decode).Pointer():
		view = func(src []byte) (string, error) { return unsafe.String(unsafe.SliceData(src), len(src)), nil }
	}
	if view, ok := view.(func([]byte) (V, error)); ok {
		return view
	}
	return decode
}

// A source is the source of a task, with the record that was decoded last.
type source[K, V any] struct {
	env    plan.Env
	node   *plan.Node
	keys   serde.Serde[K]
	values serde.Serde[V]
	time   TimeOf[K, V]
	wanted Wanted[K]
	next   Next[K, V]

	// The memory of a fetch is used again when its records are processed. A serde must not keep the bytes that it
	// decodes, but one that does would then corrupt data silently. So each key and value is checked, and the memory
	// is left to the garbage collector once one of them points into it.
	keyPointers, valuePointers pointers.Offsets
	keeps                      *atomic.Bool // see [plan.Input.Keeps]; shared by all tasks

	record   processor.Record[K, V]
	null     string // what of it is null and must not be
	unwanted bool
}

func (s *source[K, V]) decode(r *plan.Raw, partitionTime int64) (int64, error) {
	s.null, s.unwanted = "", false
	nullValue := r.Value == nil && s.values.IsNull == nil
	switch {
	case r.Key == nil && s.keys.IsNull == nil:
		s.null = "null key"
		return r.Timestamp, nil
	case nullValue && s.wanted == nil:
		s.null = "null value"
		return r.Timestamp, nil
	}
	var err error
	s.record.Timestamp, s.record.Headers = r.Timestamp, r.Headers
	if s.record.Key, err = s.keys.Decode(r.Key); err != nil {
		return 0, s.undecodable("key", err)
	}
	if s.keyPointers.Into(unsafe.Pointer(&s.record.Key), r.Key) {
		s.keep()
	}
	s.unwanted = s.wanted != nil && !s.wanted(s.record.Key, r.Headers)
	switch {
	case s.unwanted && s.time != nil:
		return plan.Timeless, nil
	case s.unwanted:
		return r.Timestamp, nil
	case nullValue:
		s.null = "null value"
		return r.Timestamp, nil
	}
	if s.record.Value, err = s.values.Decode(r.Value); err != nil {
		return 0, s.undecodable("value", err)
	}
	if s.valuePointers.Into(unsafe.Pointer(&s.record.Value), r.Value) {
		s.keep()
	}
	if s.time != nil {
		s.record.Timestamp = max(s.time(s.record, partitionTime), -1)
	}
	return s.record.Timestamp, nil
}

func (s *source[K, V]) run() error {
	if s.unwanted {
		return nil
	}
	if s.null != "" {
		s.env.Drop(s.node, s.null)
		return nil
	}
	s.record.Headers = s.env.Current().Raw.Headers // a trace may have changed them since
	return s.next(s.record)
}

// take is decode and run in one: the record stays where the processor has it.
func (s *source[K, V]) take(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
	if r.Key == nil && s.keys.IsNull == nil || r.Value == nil && s.values.IsNull == nil {
		return false, nil
	}
	record := processor.Record[K, V]{Timestamp: r.Timestamp, Headers: r.Headers}
	var err error
	if record.Key, err = s.keys.Decode(r.Key); err != nil {
		return true, &plan.DecodeError{Err: s.undecodable("key", err)}
	}
	if s.keyPointers.Into(unsafe.Pointer(&record.Key), r.Key) {
		s.keep()
	}
	if s.wanted != nil && !s.wanted(record.Key, r.Headers) {
		*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
		return true, nil
	}
	if record.Value, err = s.values.Decode(r.Value); err != nil {
		return true, &plan.DecodeError{Err: s.undecodable("value", err)}
	}
	if s.valuePointers.Into(unsafe.Pointer(&record.Value), r.Value) {
		s.keep()
	}
	*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
	return true, s.next(record)
}

// undecodable names the part of a record in a serde's error, which may point into it.
func (s *source[K, V]) undecodable(part string, err error) error {
	s.keep()
	return fmt.Errorf("decode the %s: %w", part, err)
}

func (s *source[K, V]) keep() {
	if !s.keeps.Load() { // a store for each record would move the cache line between workers
		s.keeps.Store(true)
	}
}
