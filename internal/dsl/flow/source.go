// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// A Wanted reports whether a source decodes the value of a record and passes it on.
type Wanted = func(key any, headers processor.Headers) bool

// A Reading says what a source reads, and how.
type Reading struct {
	Topic        string
	Internal     bool
	Types        Types
	Keys, Values serde.Untyped
	Time         Timing
	Wanted       Wanted // nil: all records are
	// Rows has the records be the rows of a table: a null is sent on as no value, whatever nulls their type has.
	Rows bool
}

// ReadingOf returns the Reading of a topic that the program has given.
func ReadingOf(in *topic.Untyped, types Types) Reading {
	return Reading{Topic: in.Name, Types: types, Keys: in.Keys, Values: in.Values, Time: Timing{EventTime: in.Time}}
}

// InternalSource adds the source of a topic that the application makes.
func InternalSource(t *processor.Topology, topic string, types Types, keys, values serde.Untyped) Stream {
	return Source(t, Reading{Topic: topic, Internal: true, Types: types, Keys: keys, Values: values})
}

// Source adds a source of a topic. A record with a null that its type cannot carry is an error, or is dropped and counted:
// see [plan.Graph.NullKeyError]. For the tombstones of tables see [plan.Graph.TombstoneTargets].
func Source(t *processor.Topology, in Reading) Stream {
	keys, values := in.Keys, in.Values
	keys.Type, values.Type = in.Types.Key.Type, in.Types.Value.Type // a serde that is not valid has none
	n := &plan.Node{
		Kind: plan.Source, Op: "source", Site: plan.Site(), Topic: in.Topic, Internal: in.Internal,
		KeySuffix: keys.Suffix, ZeroKey: zeroKey(keys, in.Internal), OwnKey: ownKey(keys), Keys: textOf(keys), Values: textOf(values),
	}
	describeKeys(n, keys.Type.Reflect())
	in.Time.describe(n, in.Wanted != nil)
	keyPointers, keysOK := pointers.Of(keys.Type.Reflect())
	valuePointers, valuesOK := pointers.Of(values.Type.Reflect())
	keeps := new(atomic.Bool)
	keeps.Store(!keysOK || !valuesOK)
	n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
		s := &source{
			env: env, node: n, keys: keys, values: values, time: in.Time, wanted: in.Wanted, rows: in.Rows,
			hasNullKey: keys.Nullable(), hasNullValue: in.Rows || values.Nullable(),
			next:  withoutSchemaHeaders(n, Fan(env, n, in.Types, outs)),
			keeps: keeps, keyPointers: keyPointers, valuePointers: valuePointers,
		}
		s.planCopies()
		s.decoded, s.taken = s.newDecodeBuffers(), s.newDecodeBuffers()
		if !s.hasNullKey {
			s.nullKey = plan.GraphOf(t).NullKeyError(n)
		}
		if !s.hasNullValue {
			s.tombstones = tombstonesOf(env, plan.GraphOf(t), n, in.Types)
		}
		input := plan.Input{Decode: s.decode, Run: s.run, Keeps: keeps.Load, BorrowsHeaders: s.borrowsHeaders()}
		if !n.Extracts {
			input.Take = s.take
		}
		return input, nil
	}
	return Stream{T: t, Node: plan.GraphOf(t).Add(n), Types: in.Types, Keys: keys, Values: values}.readsSchemas()
}

// A source is the source of a task, with the record that was decoded last.
type source struct {
	env    plan.Env
	node   *plan.Node
	keys   serde.Untyped
	values serde.Untyped
	time   Timing
	wanted Wanted
	next   Entry
	rows   bool // see [Reading.Rows]

	hasNullKey, hasNullValue bool          // a null can be sent on
	decoded, taken           decodeBuffers // of decode and of take

	nullKey    error // of a record whose key is null and must not be; nil: it is dropped
	tombstones tombstones

	plainKeys    bool // keys are their bytes, and short ones are copied into shortKeys
	shortKeys    rawbytes.Block
	borrowsKeys  bool // and nobody keeps them, so take leaves them in the fetch
	plainValues  bool // values are their bytes
	viewsValues  bool // and nobody looks at them, so they stay in the fetch
	sharesValues bool // or no step keeps them, so take copies them into slab
	slab         rawbytes.Slab
	keepsHeaders bool // a step may, so each record gets its own

	// The memory of a fetch is used again when its records are processed. A serde must not keep the bytes that it
	// decodes, but one that does would then corrupt data silently. So each key and value is checked, and the memory
	// is left to the garbage collector once one of them points into it.
	keyPointers, valuePointers pointers.Offsets
	keeps                      *atomic.Bool // see [plan.Input.Keeps]; shared by all tasks

	record   Record
	null     string // what of it is null and must not be
	unwanted bool
	deletes  bool // it is a tombstone that goes to tables, or is an error
}

// decodeBuffers are where a source puts the key and the value of a record.
type decodeBuffers struct {
	key, value           any
	keyBytes, valueBytes rawbytes.Target // the same, if they are their bytes
}

func (s *source) newDecodeBuffers() decodeBuffers {
	p := decodeBuffers{key: s.keys.Type.New(), value: s.values.Type.New()}
	if s.plainKeys {
		p.keyBytes = rawbytes.TargetOf(p.key)
	}
	if s.plainValues {
		p.valueBytes = rawbytes.TargetOf(p.value)
	}
	return p
}

func (s *source) decode(r *plan.Raw, before plan.PartitionTime) (_ int64, err error) {
	s.null, s.unwanted = "", false
	nullValue := r.Value == nil && !s.hasNullValue
	s.deletes = nullValue && r.Key != nil && s.tombstones.matter()
	switch {
	case r.Key == nil && !s.hasNullKey:
		s.null = "null key"
		return s.timeOfNull(r, before), s.nullKey
	case nullValue && s.wanted == nil && !s.deletes:
		s.null = "null value"
		return s.timeOfNull(r, before), nil
	}
	s.record = Record{Key: s.decoded.key, Timestamp: r.Timestamp}
	if err := s.key(&s.decoded, r.Key); err != nil {
		return 0, err
	}
	s.unwanted = s.wanted != nil && !s.wanted(s.record.Key, r.Headers)
	switch {
	case s.unwanted && s.node.Extracts:
		return plan.Timeless, nil
	case s.unwanted:
		return r.Timestamp, nil
	case s.deletes:
		return s.timeOfNull(r, before), s.tombstones.blocked
	case nullValue:
		s.null = "null value"
		return s.timeOfNull(r, before), nil
	}
	if s.viewsValues {
		s.decoded.valueBytes.Set(r.Value)
		s.record.Value = s.decoded.value
	} else if s.record.Value, err = s.value(&s.decoded, r.Value); err != nil {
		return 0, err
	}
	return s.timeOfValue(r, before)
}

func (s *source) run() error {
	if s.unwanted {
		return nil
	}
	if s.null != "" {
		s.env.Drop(s.node, s.null)
		return nil
	}
	raw := s.env.Current().Raw
	plan.OwnHeaders(raw, s.keepsHeaders)
	r := s.record
	if r.Headers = raw.Headers; s.deletes { // a trace may have changed the headers since
		return s.tombstones.next(r)
	}
	return s.next(r)
}

// take is decode and run in one.
func (s *source) take(r *plan.Raw, partitionTime, streamTime *int64) (_ bool, err error) {
	if r.Key == nil && !s.hasNullKey || r.Value == nil && !s.hasNullValue {
		return false, nil
	}
	to := &s.taken
	if s.borrowsKeys {
		to.keyBytes.Set(r.Key)
	} else if err := s.key(to, r.Key); err != nil {
		return true, &plan.DecodeError{Err: err}
	}
	if s.wanted != nil && !s.wanted(to.key, r.Headers) {
		*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
		return true, nil
	}
	value := to.value
	switch {
	case s.viewsValues:
		to.valueBytes.Set(r.Value)
	case s.sharesValues && len(r.Value) > 0:
		to.valueBytes.Set(s.slab.Copy(r.Value))
	default:
		if value, err = s.value(to, r.Value); err != nil {
			return true, &plan.DecodeError{Err: err}
		}
	}
	plan.OwnHeaders(r, s.keepsHeaders)
	*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
	return true, s.next(Record{Key: to.key, Value: value, Timestamp: r.Timestamp, Headers: r.Headers})
}

// key decodes a key into its place.
func (s *source) key(to *decodeBuffers, src []byte) error {
	if s.plainKeys {
		if short := s.shortKeys.Copy(src); short != nil {
			to.keyBytes.Set(short)
			return nil
		}
	}
	if err := s.keys.Decode(to.key, src); err != nil {
		return s.undecodable("key", err)
	}
	if s.keyPointers.Into(to.key, src) {
		s.keep()
	}
	return nil
}

// value decodes a value into its place, and returns that. It returns nil for a row that is deleted.
func (s *source) value(to *decodeBuffers, src []byte) (any, error) {
	if s.rows && src == nil {
		return nil, nil
	}
	if err := s.values.Decode(to.value, src); err != nil {
		return nil, s.undecodable("value", err)
	}
	if s.valuePointers.Into(to.value, src) {
		s.keep()
	}
	if s.rows && s.values.IsNull(to.value) { // JSON has a null as text, too
		return nil, nil
	}
	return to.value, nil
}

// undecodable names the part of a record in a serde's error, which may point into it.
func (s *source) undecodable(part string, err error) error {
	s.keep()
	return fmt.Errorf("decode the %s: %w", part, err)
}

func (s *source) keep() {
	if !s.keeps.Load() { // a store for each record would move the cache line between workers
		s.keeps.Store(true)
	}
}
