// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// A sum of floats is rounded. If a row's result has lost precision, the store <name>-exact holds its exact sum. That
// store is separate so that the table's own rows stay plain numbers, which queries and earlier releases can read.

// An ExactUpdateFunc is an [UpdateFunc] that also updates the exact sum behind the result.
type ExactUpdateFunc = func(now, old any, sum *exactsum.Sum, value any) bool

// addExactSums registers the store of an aggregation's exact sums. It returns nil unless needed is true.
func addExactSums(t *processor.Topology, name string, suffix int, needed bool) []*plan.Store {
	if !needed {
		return nil
	}
	def := addKeyValueStore(t, name+"-exact", statestore.CodecOf(rawBytes), statestore.CodecOf(exactsum.Serde))
	def.Rows.Suffix, def.Java = suffix, plan.Java{Optional: true}
	return []*plan.Store{def}
}

// exactSums is the store of exact sums in one task.
type exactSums struct {
	store *statestore.KeyValueStore[[]byte, exactsum.Sum]
	keys  serdecore.Untyped
	key   []byte       // encoded; reused
	sum   exactsum.Sum // a copy for the update function, which may panic
}

// openExactSums opens the result of addExactSums. It returns nil if there is no store.
func openExactSums(env plan.Env, keys serdecore.Untyped, stores []*plan.Store) *exactSums {
	if stores == nil {
		return nil
	}
	return &exactSums{keys: keys, store: statestore.Typed[*statestore.KeyValueStore[[]byte, exactsum.Sum]](env.Store(stores[0].Name))}
}

// update calls an update function with the exact sum of r's key. The sum is empty if the row does not exist.
func (e *exactSums) update(update ExactUpdateFunc, now, old any, r *flow.Record) (ok bool, err error) {
	if e.key, err = e.keys.Append(e.key[:0], r.Key); err != nil {
		return false, err
	}
	c, err := e.store.Cell(e.key)
	if err != nil {
		return false, err
	}
	if e.sum.Set(exactsum.Sum{}); old != nil {
		e.sum.Set(c.Value)
	}
	switch ok = update(now, old, &e.sum, r.Value); {
	case ok && !e.sum.Redundant():
		c.Value.Set(e.sum)
		e.store.Set(c, c.Value, r.Timestamp)
	case c.OK:
		e.store.Unset(c, r.Timestamp)
	}
	return ok, nil
}

// expireExactSums deletes the exact sum of each row of t that expires.
func expireExactSums(t *Table, keys serdecore.Untyped, stores []*plan.Store) {
	t.changes.Then("expire-exact", "", t.changes.Types, func(env plan.Env, _ *plan.Node, _ flow.Entry) flow.Entry {
		e := openExactSums(env, keys, stores)
		return func(r flow.Record) (err error) {
			if r.Value != nil {
				return nil
			}
			if e.key, err = keys.Append(e.key[:0], r.Key); err != nil {
				return err
			}
			return e.store.DeleteIfAny(e.key, r.Timestamp)
		}
	}, stores...)
}
