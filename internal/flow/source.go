// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"reflect"
	"sync/atomic"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Source adds a source of a topic. A record with a null that K or V cannot carry is an error, or is dropped and counted:
// see [plan.Graph.NullKeyError]. For the tombstones of tables see [plan.Graph.TombstoneTargets].
func Source[K, V any](t *processor.Topology, topic string, internal bool, keys serde.Serde[K], values serde.Serde[V]) Stream[K, V] {
	return SourceAt(t, topic, internal, keys, values, Timing[K, V]{}, nil)
}

// A Wanted reports whether a source decodes the value of a record and passes it on.
type Wanted[K any] = func(key K, headers processor.Headers) bool

// SourceAt is Source with an event time other than the records' own, and for some of the records. wanted may be nil.
func SourceAt[K, V any](t *processor.Topology, topic string, internal bool, keys serde.Serde[K], values serde.Serde[V], time Timing[K, V], wanted Wanted[K]) Stream[K, V] {
	n := &plan.Node{
		Kind: plan.Source, Op: "source", Site: plan.Site(), Topic: topic, Internal: internal,
		KeySuffix: keys.Suffix, ZeroKey: zeroKey(keys, internal), OwnKey: ownKey(keys), Keys: textOf(keys), Values: textOf(values),
	}
	describeKeys(n, reflect.TypeFor[K]())
	time.describe(n, wanted != nil)
	keyPointers, keysOK := pointers.Of[K]()
	valuePointers, valuesOK := pointers.Of[V]()
	keeps := new(atomic.Bool)
	keeps.Store(!keysOK || !valuesOK)
	n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
		s := source[K, V]{env: env, node: n, keys: keys, values: values, time: time, wanted: wanted, next: withoutSchemaHeaders(n, Fan[K, V](env, n, outs))}
		s.keeps, s.keyPointers, s.valuePointers = keeps, keyPointers, valuePointers
		s.spareCopies()
		if keys.IsNull == nil {
			s.nullKey = t.Graph().NullKeyError(n)
		}
		if values.IsNull == nil {
			s.tombstones = tombstonesOf[K](env, t.Graph(), n)
		}
		in := plan.Input{Decode: s.decode, Run: s.run, Keeps: keeps.Load, BorrowsHeaders: s.borrowsHeaders()}
		if !n.Extracts {
			in.Take = s.taker()
		}
		return in, nil
	}
	return readsSchemas(Stream[K, V]{T: t, Node: t.Graph().Add(n), Keys: keys, Values: values})
}

// A source is the source of a task, with the record that was decoded last.
type source[K, V any] struct {
	env    plan.Env
	node   *plan.Node
	keys   serde.Serde[K]
	values serde.Serde[V]
	time   Timing[K, V]
	wanted Wanted[K]
	next   Next[K, V]

	nullKey    error // of a record whose key is null and must not be; nil: it is dropped
	tombstones tombstones[K]

	plainKeys    bool // keys are their bytes, and short ones are copied into shortKeys
	shortKeys    verbatim.Block
	lendsKeys    bool // and nobody keeps them, so take leaves them in the fetch
	plainValues  bool // values are their bytes
	viewsValues  bool // and nobody looks at them, so they stay in the fetch
	sharesValues bool // or no step keeps them, so take copies them into slab
	slab         verbatim.Slab
	keepsHeaders bool // a step may, so each record gets its own

	// The memory of a fetch is used again when its records are processed. A serde must not keep the bytes that it
	// decodes, but one that does would then corrupt data silently. So each key and value is checked, and the memory
	// is left to the garbage collector once one of them points into it.
	keyPointers, valuePointers pointers.Offsets
	keeps                      *atomic.Bool // see [plan.Input.Keeps]; shared by all tasks

	record   processor.Record[K, V]
	null     string // what of it is null and must not be
	unwanted bool
	deletes  bool // it is a tombstone that goes to tables, or is an error
}

func (s *source[K, V]) decode(r *plan.Raw, before plan.PartitionTime) (int64, error) {
	s.null, s.unwanted = "", false
	nullValue := r.Value == nil && s.values.IsNull == nil
	s.deletes = nullValue && r.Key != nil && s.tombstones.matter()
	switch {
	case r.Key == nil && s.keys.IsNull == nil:
		s.null = "null key"
		return s.timeOfNull(r, before), s.nullKey
	case nullValue && s.wanted == nil && !s.deletes:
		s.null = "null value"
		return s.timeOfNull(r, before), nil
	}
	var err error
	s.record.Timestamp = r.Timestamp
	if short := s.shortKey(r.Key); short != nil {
		s.record.Key = verbatim.View[K](short)
	} else if s.record.Key, err = s.key(r.Key); err != nil {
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
		s.record.Value = verbatim.View[V](r.Value)
	} else if s.record.Value, err = s.value(r.Value); err != nil {
		return 0, err
	}
	return s.timeOfValue(r, before)
}

func (s *source[K, V]) run() error {
	if s.unwanted {
		return nil
	}
	if s.null != "" {
		s.env.Drop(s.node, s.null)
		return nil
	}
	raw := s.env.Current().Raw
	plan.OwnHeaders(raw, s.keepsHeaders)
	if s.deletes {
		return s.tombstones.next(processor.Record[K, Tombstone]{Key: s.record.Key, Timestamp: s.record.Timestamp, Headers: raw.Headers})
	}
	s.record.Headers = raw.Headers // a trace may have changed them since
	err := s.next(s.record)
	s.record.Headers = nil // they may hold a fetch's memory
	return err
}

// take is decode and run in one: the record stays where the processor has it.
func (s *source[K, V]) take(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
	if r.Key == nil && s.keys.IsNull == nil || r.Value == nil && s.values.IsNull == nil {
		return false, nil
	}
	var key K
	var err error
	if s.lendsKeys {
		key = verbatim.View[K](r.Key)
	} else if short := s.shortKey(r.Key); short != nil {
		key = verbatim.View[K](short)
	} else if key, err = s.key(r.Key); err != nil {
		return true, &plan.DecodeError{Err: err}
	}
	if s.wanted != nil && !s.wanted(key, r.Headers) {
		*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
		return true, nil
	}
	var value V
	if s.viewsValues {
		value = verbatim.View[V](r.Value)
	} else if s.sharesValues && len(r.Value) > 0 {
		value = verbatim.View[V](s.slab.Copy(r.Value))
	} else if s.plainValues && len(r.Value) > 1 { // a shorter string needs no allocation
		value = verbatim.View[V](verbatim.Clone(r.Value))
	} else if value, err = s.value(r.Value); err != nil {
		return true, &plan.DecodeError{Err: err}
	}
	plan.OwnHeaders(r, s.keepsHeaders)
	*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
	return true, s.next(processor.Record[K, V]{Key: key, Value: value, Timestamp: r.Timestamp, Headers: r.Headers})
}

// shortKey returns a copy of a key that is its bytes and is short, and nil for any other.
func (s *source[K, V]) shortKey(src []byte) []byte {
	if !s.plainKeys {
		return nil
	}
	return s.shortKeys.Copy(src)
}

func (s *source[K, V]) key(src []byte) (K, error) {
	key, err := s.keys.Decode(src)
	if err != nil {
		return key, s.undecodable("key", err)
	}
	if s.keyPointers.Into(&key, src) {
		s.keep()
	}
	return key, nil
}

func (s *source[K, V]) value(src []byte) (V, error) {
	value, err := s.values.Decode(src)
	if err != nil {
		return value, s.undecodable("value", err)
	}
	if s.valuePointers.Into(&value, src) {
		s.keep()
	}
	return value, nil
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
