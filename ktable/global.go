// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A GlobalTable is a table of which every instance of an application holds a full copy. A stream can join it by any
// key, without repartitioning. Use it for tables that are small or change rarely. It emits no changes. A custom
// processor reads it with [GlobalTable.In].
type GlobalTable[K, V any] table.Global

// Global reads a topic as a global table, into a store of that name. Each record sets the row of its key, and a null
// value deletes the row. Records with a null key are dropped and counted.
//
// The topic must exist when the application starts, and no other source of the application may read it. It serves as
// the store's changelog, so the application does not start if the topic's retention deletes records. See
// [AllowRetention].
//
// An instance reads all partitions to their end before its tasks start, and then keeps reading. A stream record sees
// every row that was written before the record was fetched, whatever their timestamps. While a producer has a
// transaction open, reading of that partition stops at the transaction's first record, and later records of other
// producers wait too.
//
// Config.OnDecodeError handles records that cannot be decoded. New partitions are found within Config.TopicsInterval.
func Global[K, V any](t *processor.Topology, name string, in topic.Topic[K, V]) *GlobalTable[K, V] {
	return GlobalWith(t, name, in)
}

// GlobalWith is [Global] with options: [AllowRetention], [Expire] and [NoExpiry]. A table with windowed keys needs
// Expire or NoExpiry. Rows expire by the highest timestamp in all partitions of the topic, not by the time of a stream
// that joins them.
func GlobalWith[K, V any](t *processor.Topology, name string, in topic.Topic[K, V], options ...GlobalOption) *GlobalTable[K, V] {
	return (*GlobalTable[K, V])(table.NewGlobal[K, V](t, name, topicdef.Erase(in), table.Gather(options)))
}

// A GlobalOption is an option of [GlobalWith]. Every [Option] is assignable to it.
type GlobalOption func(target)

// AllowRetention accepts a topic whose retention deletes records. Use it for rows that are rewritten within the
// retention, or that may be lost. Default: the application does not start on such a topic.
//
// Without [Expire], an instance keeps the rows that it has read, while an instance that starts with an empty store gets
// only the rows that are still in the topic. If Millrace creates the topic, it is not compacted.
func AllowRetention() GlobalOption {
	return option(func(o *table.Options) { o.AllowRetention = true })
}
