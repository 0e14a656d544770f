// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// An Table is a [KTable] without its type parameters, so that programs do not compile the operators of tables for each of
// their types. Keys and values are pointers, as in a [flow.Record]. It is for the packages of this module.
type Table struct {
	changes       flow.Stream
	values        serde.Untyped // zero: to be found by type when needed
	old           *oldValueNeed
	rows          func(env plan.Env) Lookup // how a task looks rows up
	earlierRows   rowsFor                   // the earlier rows of a table whose changes do not tell them; nil: they do, or nothing does
	stores        []*plan.Store             // that rows needs
	own           *plan.Store               // that has the rows; nil: they are made of another table's
	closes        *closeRule                // nil: it is not one of windows that close
	emitsLate     bool                      // its rows change before the changes are sent on
	inPlace       bool                      // its aggregation changes a row in place until the row is looked up
	asOf          func(env plan.Env) AsOf   // nil: a row is the same at all times
	expiry        *expiryRule               // nil: its rows do not expire
	history       *history                  // nil: it has no versions
	oldUnreliable bool                      // the old value of a change may not be the one that was sent on before
	windowRows    bool                      // its rows are windows, which end without a deletion
}

// A Lookup looks rows of a table up in one task: the value of a key, or nil, and its timestamp. The value is valid until the
// next call.
type Lookup = func(key any) (row any, timestamp int64, err error)

// storeRows looks rows of a type up in a store.
func storeRows(name string, value *state.Type) func(plan.Env) Lookup {
	return func(env plan.Env) Lookup {
		store, place := storeOf(env, name), value.New()
		return func(key any) (any, int64, error) {
			row, timestamp, err := store.Get(key)
			return flow.Keep(value, place, row), timestamp, err
		}
	}
}

// storeOf returns a key-value store of a task.
func storeOf(env plan.Env, name string) *state.KeyValueCore {
	return state.KeyValueCoreOf(env.Store(name))
}

// addKeyValueStore registers a key-value store.
func addKeyValueStore(t *processor.Topology, name string, keys, values state.Codec) *plan.Store {
	return plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Suffix: keys.Suffix()}, Java: plan.Java{Same: true},
		Open: func(base state.Base, opt state.Options) state.Core {
			return state.NewKeyValueCore(name, keys, values, base, opt)
		},
	})
}

// Stores returns the stores that a task needs to look the table's rows up. A table whose rows can't be looked up is an
// error of the topology.
func (t *Table) Stores() []*plan.Store {
	if t.rows == nil {
		plan.GraphOf(t.changes.T).Fail(plan.Site(), "the rows of this table can't be looked up: the option ktable.Store keeps those of a join by foreign key; a table of count windows has none")
	}
	return t.stores
}

// Changes is the table's stream of changes.
func (t *Table) Changes() flow.Stream { return t.changes }

// Rows is a [Lookup] with types.
type Rows[K, V any] = func(key K) (row opt.V[V], timestamp int64, err error)

// typedRows returns a Lookup with its types.
func typedRows[K, V any](find Lookup) Rows[K, V] {
	place := new(K)
	return func(key K) (opt.V[V], int64, error) {
		*place = key
		row, timestamp, err := find(place)
		return flow.Row[V](row), timestamp, err
	}
}

// untypedRows undoes typedRows.
func untypedRows[K, V any](find Rows[K, V]) Lookup {
	place := new(opt.V[V])
	return func(key any) (_ any, timestamp int64, err error) {
		*place, timestamp, err = find(*key.(*K))
		return flow.Pointer(place), timestamp, err
	}
}

// OwnStore returns the store that holds the table's rows, or nil if they are computed from another table's.
func (t *Table) OwnStore() *plan.Store { return t.own }

// To writes each change of the table to a topic.
func (t *Table) To(out *topic.Untyped) { t.changes.TableSink(out) }
