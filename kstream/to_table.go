// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/window"
)

// ToTable makes a table of the stream, with a store of that name: each record sets
// the row of its key; a null, where V has one, deletes it. Where the key was
// changed, the records go through the repartition topic <application
// id>-<name>-repartition.
//
// A tombstone in a topic whose value type has no null deletes the row too. It bypasses the operators before the table,
// if they keep the key and the order of records. If one does not, as SelectKey, the tombstone meets the source's policy
// for records that cannot be decoded.
func (s *KStream[K, V]) ToTable(name string, options ...ktable.Option) *ktable.KTable[K, V] {
	return (*ktable.KTable[K, V])(toTable(s.end(), name, tableOptions(window.OnUpdate, options)))
}

func toTable(s *flow.Stream, name string, options *table.Options) *table.Table {
	needKeys(*s)
	return table.FromStream(partitioned(*s, []Option{Named(name)}), name, options)
}
