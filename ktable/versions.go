// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// Versioned keeps the earlier values of each row for as long as history says, in the store <name>-history. A stream that
// joins the table then meets the row as it was at the time of its record, in whatever order the two have come.
//
//	prices := ktable.From(t, "prices", PriceChanges, ktable.Versioned(24*time.Hour))
//	orders.JoinTable(prices, price)
//
// A change that is older than the latest one of its row goes into the history, and is not sent on. One that is older than
// the history is dropped and counted.
func Versioned(history time.Duration) Option {
	return optionFunc(func(o *tableOptions) { o.history = history })
}

// AsOf looks up the row of a key as it was at a time, in one task.
type AsOf[K, V any] = func(key K, at int64) (opt.V[V], error)

// LookupAsOf is [KTable.Lookup] for rows as they were at a time; nil if the table has no versions.
func (t *KTable[K, V]) LookupAsOf() func(plan.Env) AsOf[K, V] { return t.asOf }

// versions are the stores of a versioned table.
type versions[K, V any] struct {
	handle       state.Versioned[K, V]
	latest, past *plan.Store
}

func addVersions[K, V any](t *processor.Topology, name string, keys serde.Serde[K], values serde.Serde[V], history time.Duration) *versions[K, V] {
	if history < time.Millisecond {
		t.Graph().Fail(plan.Site(), "store %q: a history of %s is less than a millisecond", name, history)
	}
	h := state.Versions[K, V](name, history).Keys(keys).Values(values)
	return &versions[K, V]{h, processor.AddStore(t, h.Latest()).Plan(), processor.AddStore(t, h.Past()).Plan()}
}

// in returns the store of a task.
func (v *versions[K, V]) in(env plan.Env) *state.VersionedStore[K, V] {
	return state.VersionsIn(env.Store(v.latest.Name).(*state.KeyValueStore[K, V]), env.Store(v.past.Name).(*state.PastStore[K, V]))
}

func (v *versions[K, V]) asOf(env plan.Env) AsOf[K, V] {
	store := v.in(env)
	return func(key K, at int64) (opt.V[V], error) {
		version, ok, err := store.GetAsOf(key, at)
		return opt.V[V]{Value: version.Value, OK: ok}, err
	}
}

// write puts a row, and sends it on if it is the latest.
func (v *versions[K, V]) write(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[V]]) flow.Next[K, opt.V[V]] {
	store := v.in(env)
	return func(r processor.Record[K, opt.V[V]]) error {
		w, err := store.Write(r.Key, r.Value, r.Timestamp)
		switch {
		case err != nil:
			return err
		case w.Refused:
			env.DropLate(n, w.Late)
			return nil
		case w.To < state.Latest || next == nil:
			return nil
		}
		return next(processor.Record[K, flow.Change[V]]{
			Key: r.Key, Value: flow.Change[V]{Old: w.Old, New: r.Value}, Timestamp: r.Timestamp, Headers: r.Headers,
		})
	}
}

// versionedRows is rowsOf for a table with versions.
func versionedRows[K, V any](in flow.Stream[K, opt.V[V]], name string, values serde.Serde[V], history time.Duration) *KTable[K, V] {
	keys := in.KeySerde(fmt.Sprintf("store %q", name))
	v := addVersions(in.T, name, keys, values, history)
	out := flow.Then(in, "table", name, func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[V]]) flow.Next[K, opt.V[V]] {
		write := v.write(env, n, next)
		return func(r processor.Record[K, opt.V[V]]) error {
			if keys.IsNull != nil && keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			return write(r)
		}
	}, v.latest, v.past)
	out.Keys = keys
	return &KTable[K, V]{
		changes: out, values: values, old: &oldNeed{}, rows: storeRows[K, V](name), stores: []*plan.Store{v.latest, v.past}, own: v.latest, asOf: v.asOf,
	}
}

// aggregateVersions is Aggregate for a table with versions.
func aggregateVersions[K, V, A any](in flow.Stream[K, V], op, name string, steps Steps[V, A], values serde.Serde[A], history time.Duration) *KTable[K, A] {
	keys, nullValue := in.KeySerde(fmt.Sprintf("store %q", name)), in.NullValue()
	v := addVersions(in.T, name, keys, values, history)
	out := flow.Then(in, op, name, func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[A]]) flow.Next[K, V] {
		write, rows := v.write(env, n, next), storeRows[K, A](name)(env)
		return func(r processor.Record[K, V]) error {
			if keys.IsNull != nil && keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			if nullValue != nil && nullValue(r.Value) {
				env.Drop(n, "null value")
				return nil
			}
			old, at, err := rows(r.Key)
			if err != nil {
				return err
			}
			return write(processor.Record[K, opt.V[A]]{
				Key: r.Key, Value: steps.Next(old, r.Value), Timestamp: later(r.Timestamp, old.OK, at), Headers: r.Headers,
			})
		}
	}, v.latest, v.past)
	out.Keys = keys
	return &KTable[K, A]{
		changes: out, values: values, old: &oldNeed{}, rows: storeRows[K, A](name), stores: []*plan.Store{v.latest, v.past}, own: v.latest, asOf: v.asOf,
	}
}
