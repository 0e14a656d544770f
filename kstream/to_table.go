// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/ktable"
)

// ToTable turns the stream into a table, with a store of that name. Each record sets the row of its key, and a null
// value deletes the row. If the key was changed upstream, the records go through the topic <application
// id>-<name>-repartition.
//
// A tombstone deletes the row even if the topic's value type has no null. It then bypasses the operators before the
// table, provided that they keep the key and the order of records. If an operator such as SelectKey is in the way, the
// source's error policy handles the tombstone as a record that cannot be decoded.
func (s *KStream[K, V]) ToTable(name string, options ...ktable.OptionFor[V]) *ktable.KTable[K, V] {
	return (*ktable.KTable[K, V])(toTable(s.end(), name, table.Gather(options)))
}

func toTable(s *flow.Stream, name string, options *table.Options) *table.Table {
	needKeys(*s)
	return table.FromStream(partitioned(*s, []Option{Named(name)}), name, options)
}
