// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Operators that retain records, or pass them to the program, work with typed records. The functions here convert at
// their inputs and outputs. Programs compile them only for the operators that they use.

// Next is an [Entry] for typed records.
type Next[K, V any] = func(processor.Record[K, V]) error

// A Change is an update of a table's row: see [Record].
type Change[V any] struct {
	Old, New opt.V[V]
}

// TracedValue implements [plan.Wrapper].
func (c *Change[V]) TracedValue() any { return shownChange{Pointer(&c.Old), Pointer(&c.New)} }

// Typed returns a copy of r with its types.
func Typed[K, V any](r Record) processor.Record[K, V] {
	return processor.Record[K, V]{Key: *r.Key.(*K), Value: *r.Value.(*V), Timestamp: r.Timestamp, Headers: r.Headers}
}

// Row returns a copy of the value that p points to, or none for nil.
func Row[V any](p any) (row opt.V[V]) {
	if p != nil {
		row.Value, row.OK = *p.(*V), true
	}
	return row
}

// Pointer is the inverse of Row.
func Pointer[V any](row *opt.V[V]) any {
	if !row.OK {
		return nil
	}
	return &row.Value
}

// Take returns the entry of an operator from [Stream.ThenDirect] that takes typed records.
func Take[K, V any](here Place, entry Next[K, V]) (self Entry) {
	return func(r Record) error {
		if here.Diverts() {
			return here.Trace(r, self)
		}
		return entry(Typed[K, V](r))
	}
}

// TakeChanges returns the entry of an operator from [Stream.Then] that takes the typed changes of a table.
func TakeChanges[K, V any](entry Next[K, Change[V]]) Entry {
	return func(r Record) error {
		return entry(processor.Record[K, Change[V]]{Key: *r.Key.(*K), Value: Change[V]{Row[V](r.Old), Row[V](r.Value)}, Timestamp: r.Timestamp, Headers: r.Headers})
	}
}

// Send wraps next so that it accepts typed records. It returns nil if next is nil.
func Send[K, V any](next Entry) Next[K, V] {
	if next == nil {
		return nil
	}
	key, value := new(K), new(V)
	return func(r processor.Record[K, V]) error {
		*key, *value = r.Key, r.Value
		return next(Record{Key: key, Value: value, Timestamp: r.Timestamp, Headers: r.Headers})
	}
}

// SendChanges is Send for the changes of a table.
func SendChanges[K, V any](next Entry) Next[K, Change[V]] {
	if next == nil {
		return nil
	}
	key, change := new(K), new(Change[V])
	return func(r processor.Record[K, Change[V]]) error {
		*key, *change = r.Key, r.Value
		return next(Record{Key: key, Value: Pointer(&change.New), Old: Pointer(&change.Old), Timestamp: r.Timestamp, Headers: r.Headers})
	}
}

// Then is [Stream.Then] for an operator with typed records.
func Then[K, V, K2, V2 any](s Stream, op, name string, build func(env plan.Env, n *plan.Node, next Next[K2, V2]) Next[K, V], stores ...*plan.Store) Stream {
	return s.ThenDirect(op, name, TypesOf[K2, V2](), func(env plan.Env, n *plan.Node, next Entry) (self Entry) {
		here, entry := PlaceOf(env, n), build(env, n, Send[K2, V2](next))
		return func(r Record) error {
			if here.Diverts() {
				return here.Trace(r, self)
			}
			here.Enter()
			return entry(Typed[K, V](r))
		}
	}, stores...)
}

// KeySerde is the typed form of [Stream.KeySerde].
func KeySerde[K any](s Stream, what string) serde.Serde[K] {
	return serdeconv.Restore[K](s.KeySerde(what))
}

// ValueSerde is the typed form of [Stream.ValueSerde].
func ValueSerde[V any](s Stream, what string) serde.Serde[V] {
	return serdeconv.Restore[V](s.ValueSerde(what))
}

// NullValue returns a function that recognizes the null values of s, or nil if V has no null.
func NullValue[V any](s Stream) func(V) bool { return serdeconv.Restore[V](s.Nulls()).IsNull }
