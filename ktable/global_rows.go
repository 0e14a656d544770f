// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/opaque"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// In returns the table's rows for a custom processor. The table must have been passed to the processor, next to its
// stores. As with a join, a record then waits until the table has every row that was written before the record was
// fetched. Timers and punctuations see the rows that the instance has when they fire.
//
//	orders.Process("check", func(pc *processor.Context[string, Order], r processor.Record[string, Order]) error {
//		limit, ok, err := limits.In(pc).Get(r.Value.Country)
//		…
//	}, limits)
func (g *GlobalTable[K, V]) In[K2, V2 any](pc *processor.Context[K2, V2]) *GlobalRows[K, V] {
	global, scope := (*table.Global)(g), opaque.In(pc)
	def := global.OwnStore()
	reader, passed := scope.Globals[def]
	if !passed {
		panic(fmt.Sprintf("ktable: the global table %q was not passed to the processor: list it next to the processor's stores", def.Name))
	}
	if reader == nil {
		reader = &GlobalRows[K, V]{table.GlobalRows[K, V](global, scope.Env), table.GlobalView[K, V](global, scope.Env)}
		scope.Globals[def] = reader
	}
	return reader.(*GlobalRows[K, V])
}

// GlobalRows reads a [GlobalTable] from the functions of a custom processor. The table is updated concurrently, so two
// calls may see different rows. Errors come from the serde or the disk, and the processor should return them.
type GlobalRows[K, V any] struct {
	get  table.Rows[K, V]
	view statestore.View[K, V]
}

// Get returns the row of key. ok is false if there is none.
func (r *GlobalRows[K, V]) Get(key K) (v V, ok bool, err error) {
	row, _, err := r.get(key)
	return row.Value, row.OK, err
}

// All lists a snapshot of all rows, in the order of [state.KeyValueStore.Range].
func (r *GlobalRows[K, V]) All() *state.Scan[K, V] {
	return (*state.Scan[K, V])(r.view.All(statestore.Forward))
}
