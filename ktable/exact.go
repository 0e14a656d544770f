// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"github.com/millrace/millrace/internal/exact"
	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// The result of a sum of floats is rounded. The store <name>-exact has the exact sum of each row whose result does not say
// all, so the table's own rows stay plain numbers for queries and for earlier releases.

// An ExactStep is a [Step] that also changes the exact sum behind the result.
type ExactStep[V, A any] = func(opt.V[A], *exact.Sum, V) opt.V[A]

// addExactSums returns the store of the exact sums of an aggregation, or none if it needs none.
func addExactSums(t *processor.Topology, name string, suffix int, needed bool) []*plan.Store {
	if !needed {
		return nil
	}
	def := keyValue(t, name+"-exact", rawBytes, exact.Serde)
	def.Rows.Suffix, def.Java = suffix, plan.Java{Optional: true}
	return []*plan.Store{def}
}

// exactSums is that store in one task.
type exactSums struct {
	store *state.KeyValueStore[[]byte, exact.Sum]
	key   []byte    // encoded; reused
	sum   exact.Sum // a copy for the step, which may panic
}

// openExactSums opens what addExactSums has returned. It returns nil for no store.
//
//go:noinline
func openExactSums(env plan.Env, stores []*plan.Store) *exactSums {
	if stores == nil {
		return nil
	}
	return &exactSums{store: state.Typed[*state.KeyValueStore[[]byte, exact.Sum]](env.Store(stores[0].Name))}
}

// change calls step with the sum of e.key, which is empty unless the row exists. step reports whether it exists afterwards.
//
//go:noinline
func (e *exactSums) change(exists bool, timestamp int64, step func(*exact.Sum) bool) error {
	c, err := e.store.Cell(e.key)
	if err != nil {
		return err
	}
	if e.sum.Set(exact.Sum{}); exists {
		e.sum.Set(c.Value)
	}
	switch {
	case step(&e.sum) && !e.sum.Redundant():
		c.Value.Set(e.sum)
		e.store.Set(c, c.Value, timestamp)
	case c.OK:
		e.store.Unset(c, timestamp)
	}
	return nil
}

// stepExactly returns the result after r.
func stepExactly[K, V, A any](e *exactSums, keys *serde.Serde[K], step ExactStep[V, A], old opt.V[A], r processor.Record[K, V]) (now opt.V[A], err error) {
	if e.key, err = keys.Append(e.key[:0], r.Key); err != nil {
		return now, err
	}
	err = e.change(old.OK, r.Timestamp, func(sum *exact.Sum) bool {
		now = step(old, sum, r.Value)
		return now.OK
	})
	return now, err
}

// expireExactSums lets the exact sums go with the rows of t that expire.
func expireExactSums[K, A any](t *KTable[K, A], keys serde.Serde[K], stores []*plan.Store) {
	flow.Then(t.changes, "expire-exact", "", func(env plan.Env, _ *plan.Node, _ flow.Next[K, flow.Change[A]]) flow.Next[K, flow.Change[A]] {
		e := openExactSums(env, stores)
		return func(r processor.Record[K, flow.Change[A]]) (err error) {
			if r.Value.New.OK {
				return nil
			}
			if e.key, err = keys.Append(e.key[:0], r.Key); err != nil {
				return err
			}
			return e.store.DeleteIfAny(e.key, r.Timestamp)
		}
	}, stores...)
}
