// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A KTable is a table with keys of type K and values of type V, at one point of a topology. Several operators may
// follow the same table, and each receives every change.
type KTable[K, V any] table.Table

// From reads a topic as a table, into a store of that name. Each record sets the row of its key, and a null value
// deletes the row. Records with a null key are dropped and counted. The topic must exist when the application starts.
// Rows have the event time that the topic declares: see [topic.Topic.Time].
//
// The options are [Versioned], [Expire], [NoExpiry], [Values] and [PartitionedBy].
func From[K, V any](t *processor.Topology, name string, in topic.Topic[K, V], options ...OptionFor[V]) *KTable[K, V] {
	return (*KTable[K, V])(table.FromTopic(t, name, topicdef.Erase(in), flow.TypesOf[K, V](), table.Gather(options)))
}

// FromWith is the same as [From].
func FromWith[K, V any](t *processor.Topology, name string, in topic.Topic[K, V], options ...OptionFor[V]) *KTable[K, V] {
	return From(t, name, in, options...)
}

// To writes each change of the table to a topic, which must exist when the application starts. A record has the row's
// key, its new value and the timestamp of the update. A deletion is written as a tombstone (a null value), so a
// compacted topic holds a copy of the table.
func (t *KTable[K, V]) To(out topic.Topic[K, V]) { (*table.Table)(t).To(topicdef.Erase(out)) }

// MapTo writes one record for each new value of a row, with the key and the value that f returns. Use it for the results
// of windows, which become readable if f moves the window's bounds from the key into the value:
//
//	minutes.MapTo(Minutes, func(w window.Key[string], rides int64) (string, Minute) {
//		return w.Key, Minute{w.StartTime(), rides}
//	})
//
// The topic is a stream of results, and no copy of the table: a deletion writes nothing, and a missing topic is not
// created compacted. To see deletions, use [KTable.To] or kstream.FromTable.
func (t *KTable[K, V]) MapTo[K2, V2 any](out topic.Topic[K2, V2], f func(K, V) (K2, V2)) {
	(*table.Table)(t).MapTo(topicdef.Erase(out), flow.TypesOf[K2, V2](), func(r flow.Record, key, value any) {
		*key.(*K2), *value.(*V2) = f(*r.Key.(*K), *r.Value.(*V))
	})
}

// Filter returns the table of the rows for which keep returns true. A row that stops matching is deleted from the
// result. With [Store] the result has a store of its own.
func (t *KTable[K, V]) Filter(keep func(K, V) bool, options ...OptionFor[V]) *KTable[K, V] {
	untyped := func(key, value any) bool { return keep(*key.(*K), *value.(*V)) }
	return (*KTable[K, V])(table.Filter((*table.Table)(t), untyped, table.Gather(options)))
}

// MapValues returns the table with f applied to each value. With [Store] the result has a store of its own.
func (t *KTable[K, V]) MapValues[V2 any](f func(V) V2, options ...OptionFor[V2]) *KTable[K, V2] {
	return (*KTable[K, V2])(table.Map((*table.Table)(t), statestore.TypeOf[V2](), false, func(place, _, value any) any {
		*place.(*V2) = f(*value.(*V))
		return place
	}, table.Gather(options)))
}

// MapRows is like [KTable.MapValues], but f also receives the key, and may return none to leave the row out.
func (t *KTable[K, V]) MapRows[V2 any](f func(K, V) opt.V[V2], options ...OptionFor[V2]) *KTable[K, V2] {
	return (*KTable[K, V2])(table.Map((*table.Table)(t), statestore.TypeOf[V2](), true, func(place, key, value any) any {
		row := f(*key.(*K), *value.(*V))
		if *place.(*V2) = row.Value; !row.OK {
			return nil
		}
		return place
	}, table.Gather(options)))
}
