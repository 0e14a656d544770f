// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// A KTable is a table with keys of type K and values of type V, at one point of
// a topology. It is a value to chain on: several steps may follow the same
// table, and each gets every change.
type KTable[K, V any] struct {
	changes flow.Stream[K, flow.Change[V]]
	values  serde.Serde[V] // zero: to be found by type when needed
	old     *oldNeed
	rows    func(env plan.Env) Rows[K, V] // how a task looks rows up
	parts   rowsFor[K, V]                 // the earlier rows of a table whose changes do not tell them; nil: they do, or nothing does
	stores  []*plan.Store                 // that rows needs
	own     *plan.Store                   // that has the rows; nil: they are made of another table's
	closes  *closes[K]                    // nil: it is not one of windows that close
	lags    bool                          // its rows change before the changes are sent on
	inPlace bool                          // its aggregation changes a row in place until the row is looked up
	asOf    func(env plan.Env) AsOf[K, V] // nil: a row is the same at all times
	life    *life                         // nil: its rows do not expire
	history *history[K]                   // nil: it has no versions
	vague   bool                          // the old value of a change may not be the one that was sent on before
	endless bool                          // its rows are windows, which end without a deletion
}

// Rows looks rows of a table up in one task: the value of a key and its timestamp.
type Rows[K, V any] = func(key K) (row opt.V[V], timestamp int64, err error)

// storeRows looks rows up in a store.
func storeRows[K, V any](name string) func(plan.Env) Rows[K, V] {
	return func(env plan.Env) Rows[K, V] {
		store := state.Typed[*state.KeyValueStore[K, V]](env.Store(name))
		return func(key K) (opt.V[V], int64, error) {
			v, timestamp, ok, err := store.Get(key)
			return opt.V[V]{Value: v, OK: ok}, timestamp, err
		}
	}
}

// Lookup is how a task looks the table's rows up, and the stores that it needs for
// it, for the DSL packages of this module. A table whose rows can't be looked up is an
// error of the topology.
func (t *KTable[K, V]) Lookup() (rows func(plan.Env) Rows[K, V], stores []*plan.Store) {
	if t.rows == nil {
		t.changes.T.Graph().Fail(plan.Site(), "the rows of this table can't be looked up: the option ktable.Store keeps those of a join by foreign key; a table of count windows has none")
	}
	return t.rows, t.stores
}

// OwnStore is the store that has the table's rows, nil if they are made of another table's, for package query.
func (t *KTable[K, V]) OwnStore() *plan.Store { return t.own }

// Changes is the table's stream of changes, for the DSL packages of this module.
func (t *KTable[K, V]) Changes() flow.Stream[K, flow.Change[V]] { return t.changes }

// To writes each change of the table to a topic, which must exist when the
// application starts: a record with the row's key, its new value and the
// update's timestamp; a null value (a tombstone) where the row was deleted. A
// topic that is compacted keeps the table.
func (t *KTable[K, V]) To(out topic.Topic[K, V]) {
	flow.CheckTopic(t.changes.T, out)
	flow.TableSink(t.changes, out.Name(), out.KeySerde(), out.ValueSerde())
}
