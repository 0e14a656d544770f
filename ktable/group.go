// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/serde"
)

// A Grouped is a table whose rows are grouped by another key. Its aggregations are tables that follow each change of a
// row: the old value is removed from its group, and the new value is added to its group.
type Grouped[K, V any] table.Grouped

// A GroupOption is an option of [KTable.GroupBy], for group keys of type K.
type GroupOption[K any] struct{ keys serde.Serde[K] }

// Keys sets the serde of the group keys. Default: [serde.ForKey].
func Keys[K any](s serde.Serde[K]) GroupOption[K] { return GroupOption[K]{s} }

// GroupBy groups the rows by the key that f returns. A row for which f returns a null key is in no group.
//
//	orders.GroupBy("by-region", func(_ string, o Order) string { return o.Region }).
//		Aggregate("revenue", agg.Sum(func(o Order) int64 { return o.Cents }))
//
// Changes go through the repartition topic <application id>-<name>-repartition. Some tables, such as a foreign-key join
// without [Store], cannot report the previous value of a row. Their rows are kept in the store <name>-rows, except that
// a windowed table needs [Store] instead. Aggregations of a windowed table need [Expire] or [NoExpiry].
func (t *KTable[K, V]) GroupBy[K2 any](name string, f func(K, V) K2, options ...GroupOption[K2]) *Grouped[K2, V] {
	var keys serde.Serde[K2]
	for _, option := range options {
		keys = option.keys
	}
	return (*Grouped[K2, V])(table.GroupBy((*table.Table)(t), name, f, keys))
}

// Count counts the rows of each group, in a store of that name. An empty group stays with the count 0, unless
// [DeleteIf] deletes it.
func (g *Grouped[K, V]) Count(name string, options ...OptionFor[int64]) *KTable[K, int64] {
	return (*KTable[K, int64])(table.CountGroups[V]((*table.Grouped)(g), name, table.Gather(options)))
}

// Reduce combines the values of each group, in a store of that name. The first value is the first result. After that,
// the function add receives the current result and each value that enters the group. The function remove receives the
// current result and each value that leaves it.
func (g *Grouped[K, V]) Reduce(name string, add, remove func(V, V) V, options ...OptionFor[V]) *KTable[K, V] {
	return (*KTable[K, V])(table.ReduceGroups((*table.Grouped)(g), name, add, remove, table.Gather(options)))
}

// Aggregate aggregates the values of each group, in a store of that name. The aggregator must be able to remove values.
func (g *Grouped[K, V]) Aggregate[A any](name string, a agg.WithRemove[V, A], options ...OptionFor[A]) *KTable[K, A] {
	return (*KTable[K, A])(table.AggregateGroups((*table.Grouped)(g), name, a, table.Gather(options)))
}
