// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/processor"
)

// A Wanted reports whether a source should decode the value of a record and forward the record.
type Wanted = func(key any, headers processor.Headers) bool

// notWanted explains in a trace why a source has skipped a record.
const notWanted = "the source's filter has rejected its key or headers"

// A Reading configures a source.
type Reading struct {
	Topic        string
	Internal     bool
	Types        Types
	Keys, Values serdecore.Untyped
	Time         Timing
	Wanted       Wanted // nil accepts all records
	// Rows reads the records as the rows of a table: any null is forwarded as a nil Value.
	Rows bool
}

// ReadingOf returns the Reading of a topic that the program has defined.
func ReadingOf(in *topicdef.Untyped, types Types) Reading {
	return Reading{Topic: in.Name, Types: types, Keys: in.Keys, Values: in.Values, Time: Timing{EventTime: in.Time}}
}

// InternalSource adds the source of an internal topic.
func InternalSource(t *processor.Topology, topic string, types Types, keys, values serdecore.Untyped) Stream {
	return Source(t, Reading{Topic: topic, Internal: true, Types: types, Keys: keys, Values: values})
}

// Source adds a source of a topic. If a key or value is null and its Go type cannot represent null, the record is an
// error, or is dropped and counted: see [plan.Graph.NullKeyError]. For tombstones see [plan.Graph.TombstoneTargets].
func Source(t *processor.Topology, in Reading) Stream {
	keys, values := in.Keys, in.Values
	keys.Type, values.Type = in.Types.Key.Type, in.Types.Value.Type // an invalid serde has no type
	n := &plan.Node{
		Kind: plan.Source, Op: "source", Site: plan.Site(), Topic: in.Topic, Internal: in.Internal,
		KeySuffix: keys.Suffix, ZeroKey: zeroKey(keys, in.Internal), OwnKey: ownKey(keys), Keys: textOf(keys), Values: textOf(values),
		KeyType: keys.Type.Reflect(),
	}
	describeKeys(n, keys.Type.Reflect())
	in.Time.describe(n, in.Wanted != nil)
	n.EventTimes = eventTimes(n, in, keys, values)
	keyPointers, keysOK := pointers.Of(keys.Type.Reflect())
	valuePointers, valuesOK := pointers.Of(values.Type.Reflect())
	keeps := new(atomic.Bool)
	keeps.Store(!keysOK || !valuesOK)
	n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
		s := &source{
			env: env, node: n, here: PlaceOf(env, n), keys: keys, values: values, time: in.Time, wanted: in.Wanted, rows: in.Rows,
			hasNullKey: keys.Nullable(), hasNullValue: in.Rows || values.Nullable(),
			next:  withoutSchemaHeaders(n, Fan(env, n, in.Types, outs)),
			keeps: keeps, keyPointers: keyPointers, valuePointers: valuePointers,
		}
		if in.Internal {
			s.partials = newPartialReader(plan.GraphOf(t), n, outs)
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

// A source is a source node in one task, with the record that it decoded last.
type source struct {
	env    plan.Env
	node   *plan.Node
	here   Place
	keys   serdecore.Untyped
	values serdecore.Untyped
	time   Timing
	wanted Wanted
	next   Entry
	rows   bool // see [Reading.Rows]

	hasNullKey, hasNullValue bool          // a null can be forwarded
	decoded, taken           decodeBuffers // for decode and for take

	nullKey    error // the error for a null key that K cannot represent; if nil, the record is dropped
	tombstones tombstones
	partials   *partialReader // nil unless the topic is a repartition topic

	plainKeys    bool // keys are raw bytes; short ones are copied into shortKeys
	shortKeys    rawbytes.Block
	borrowsKeys  bool // no operator retains the raw keys, so take leaves them in the fetch buffer
	plainValues  bool // values are raw bytes
	viewsValues  bool // no operator reads the raw values, so they stay in the fetch buffer
	sharesValues bool // no operator retains the raw values, so take copies them into slab
	slab         rawbytes.Slab
	keepsHeaders bool // an operator may retain headers, so each record gets a copy

	// A fetch buffer is reused once its records are processed, so a serde that retains its input would corrupt data
	// silently. The source therefore checks the pointers in each decoded key and value. If one points into the buffer,
	// the source sets keeps, and buffers are no longer reused.
	keyPointers, valuePointers pointers.Offsets
	keeps                      *atomic.Bool // see [plan.Input.Keeps]; shared by all tasks

	record   Record
	null     string // the drop reason if the record has a null that its type cannot represent
	unwanted bool
	marked   bool // the record is a partial aggregate, or the function escaped has added a header to it
	deletes  bool // the record is a tombstone that goes to tables, or is an error
}

// decodeBuffers hold the key and the value that a source has decoded.
type decodeBuffers struct {
	key, value           any
	keyBytes, valueBytes rawbytes.Target // views of key and value, if they are raw bytes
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
	s.null, s.unwanted, s.marked = "", false, s.isMarked(r)
	if s.marked {
		if header := r.Headers[findPartialHeader(r.Headers)].Value; len(header) > 0 {
			return r.Timestamp, s.decodePartial(r, header)
		}
	}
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
		s.here.Explain(plan.Dropped, notWanted)
		return nil
	}
	if s.null != "" {
		s.env.Drop(s.node, s.null)
		return nil
	}
	r, raw := s.record, s.env.Current().Raw
	if r.Old != nil {
		r.Headers = lastRecordHeaders(raw.Headers)
		return s.partials.next(r)
	}
	plan.OwnHeaders(raw, s.keepsHeaders)
	if r.Headers = raw.Headers; s.marked { // tracing may have changed the headers since decode
		r.Headers = unescaped(r.Headers)
	}
	if s.deletes {
		return s.tombstones.next(r)
	}
	return s.next(r)
}

// take combines the methods decode and run: see [plan.Input.Take].
func (s *source) take(r *plan.Raw, partitionTime, streamTime *int64) (_ bool, err error) {
	if r.Key == nil && !s.hasNullKey || r.Value == nil && !s.hasNullValue || s.isMarked(r) {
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
		s.here.Explain(plan.Dropped, notWanted)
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

// key decodes src into to.key.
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

// value decodes src into to.value, and returns that pointer. It returns nil for a deleted row.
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
	if s.rows && s.values.IsNull(to.value) { // such as the JSON text null
		return nil, nil
	}
	return to.value, nil
}

// undecodable wraps a serde's error. The error may point into the fetch buffer, so buffers are no longer reused.
func (s *source) undecodable(part string, err error) error {
	s.keep()
	return fmt.Errorf("decode the %s: %w", part, err)
}

func (s *source) keep() {
	if !s.keeps.Load() { // an atomic store per record would bounce the cache line between workers
		s.keeps.Store(true)
	}
}
