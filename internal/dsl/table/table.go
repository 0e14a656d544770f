// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// A Table is a table at one point of a topology. Its keys and values are pointers, as in a [flow.Record].
type Table struct {
	changes       flow.Stream
	values        serdecore.Untyped // if zero, found by type when needed
	old           *oldValueNeed
	rows          func(env plan.Env) Lookup // builds a task's lookup; nil if rows cannot be looked up
	earlierRows   rowsFor                   // finds a row's earlier versions; set if the changes do not provide them
	stores        []*plan.Store             // the stores that rows reads
	own           *plan.Store               // the store of the rows; nil if they are computed from another table's
	closes        *closeRule                // nil unless the rows are windows that close
	emitsLate     bool                      // lookups see a new row before its change is emitted
	inPlace       bool                      // the aggregation modifies a row in place, unless the row was looked up
	asOf          func(env plan.Env) AsOf   // nil if lookups do not depend on time
	expiry        *expiryRule               // nil if rows do not expire
	history       *history                  // nil if the table is not versioned
	oldUnreliable bool                      // the old value of a change may differ from the value emitted before
	windowRows    bool                      // the rows are windows, which end without a deletion
}

// A Lookup returns the value of a key, or nil, and its timestamp, in one task. The value is valid until the next call.
type Lookup = func(key any) (row any, timestamp int64, err error)

// storeRows returns a lookup in a key-value store whose values have the given type.
func storeRows(name string, value *statestore.Type) func(plan.Env) Lookup {
	return func(env plan.Env) Lookup {
		store, place := storeOf(env, name), value.New()
		return func(key any) (any, int64, error) {
			row, timestamp, err := store.Get(key)
			return flow.Keep(value, place, row), timestamp, err
		}
	}
}

// storeOf returns a key-value store of a task.
func storeOf(env plan.Env, name string) *statestore.KeyValueCore {
	return statestore.KeyValueCoreOf(env.Store(name))
}

// addKeyValueStore registers a key-value store.
func addKeyValueStore(t *processor.Topology, name string, keys, values statestore.Codec) *plan.Store {
	return plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Suffix: keys.Suffix()}, Java: plan.Java{Same: true},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.NewKeyValueCore(name, keys, values, base, opt)
		},
	})
}

// Stores returns the stores that a task needs to look the table's rows up. If they cannot be looked up, it reports a
// topology error.
func (t *Table) Stores() []*plan.Store {
	if t.rows == nil {
		plan.GraphOf(t.changes.T).Fail(plan.Site(), "the rows of this table can't be looked up: a foreign-key join needs the option ktable.Store for that, and a table of count windows keeps no rows")
	}
	return t.stores
}

// Changes returns the table's stream of changes.
func (t *Table) Changes() flow.Stream { return t.changes }

// Rows is a typed [Lookup].
type Rows[K, V any] = func(key K) (row opt.V[V], timestamp int64, err error)

// typedRows converts a Lookup to Rows.
func typedRows[K, V any](find Lookup) Rows[K, V] {
	place := new(K)
	return func(key K) (opt.V[V], int64, error) {
		*place = key
		row, timestamp, err := find(place)
		return flow.Row[V](row), timestamp, err
	}
}

// untypedRows converts Rows to a Lookup.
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
func (t *Table) To(out *topicdef.Untyped) { t.changes.TableSink(out) }

// MapTo writes the new values of the table's rows to a topic, after f has mapped them as in [flow.Stream.Map].
func (t *Table) MapTo(out *topicdef.Untyped, types flow.Types, f func(r flow.Record, key, value any)) {
	rows := t.changes.Then(plan.TableChanges, "", t.changes.Types, func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		return func(r flow.Record) error {
			if r.Old = nil; r.Value == nil {
				return nil
			}
			return next(r)
		}
	})
	rows.Node.Use = plan.Use{PassesValues: true, BorrowsKeys: true, BorrowsHeaders: true}
	flow.CheckTopic(rows.T, out)
	rows.Map("map", types.Key, types.Value, f).Sink(out.Name, false, out.Keys, out.Values)
}
