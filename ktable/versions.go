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
//	prices := ktable.FromWith(t, "prices", PriceChanges, ktable.Versioned(24*time.Hour))
//	orders.JoinTable(prices, price)
//
// A change that is older than the latest one of its row goes into the history, and into topics and streams of the table.
// Joins of tables, groups, Suppress and further stores drop and count it. A change that is older than the history is
// dropped and counted at once.
func Versioned(history time.Duration) Option {
	return optionFunc(func(o *tableOptions) { o.history = opt.Some(history) })
}

// AsOf looks up the row of a key as it was at a time, in one task.
type AsOf[K, V any] = func(key K, at int64) (opt.V[V], error)

// LookupAsOf is [KTable.Lookup] for rows as they were at a time, nil if the time makes no difference. kept is how long
// earlier values are kept, 0 without versions.
func (t *KTable[K, V]) LookupAsOf() (rows func(plan.Env) AsOf[K, V], kept time.Duration) {
	if t.history != nil {
		kept = t.history.kept
	}
	return t.asOf, kept
}

// A history is what a table knows of its versions, or of those of the table that it is made of.
type history[K any] struct {
	kept         time.Duration
	changedAfter func(plan.Env) func(key K, at int64) (bool, error)
}

// latest returns t without the changes that are older than the latest one of their row.
func latest[K, V any](t *KTable[K, V]) *KTable[K, V] {
	if t.history == nil {
		return t
	}
	out := *t
	out.history = nil
	changes := flow.Then(t.changes, "latest", "", func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[V]]) flow.Next[K, flow.Change[V]] {
		changedAfter := t.history.changedAfter(env)
		return func(r processor.Record[K, flow.Change[V]]) error {
			outdated, err := changedAfter(r.Key, r.Timestamp)
			if err != nil {
				return err
			}
			if outdated {
				env.Drop(n, "older than the latest version")
				return nil
			}
			return next(r)
		}
	}, t.stores...)
	out.changes = flow.Same(changes, t.changes)
	return &out
}

// versions are the stores of a versioned table.
type versions[K, V any] struct {
	keys         serde.Serde[K]
	values       serde.Serde[V]
	kept         time.Duration
	latest, past *plan.Store
}

func addVersions[K, V any](t *processor.Topology, name string, keys serde.Serde[K], values serde.Serde[V], o tableOptions) *versions[K, V] {
	o.refuse(t, "a table with versions", "Expire", "Emit", "Retention")
	v := processor.AddVersions(t, state.Versions[K, V](name, o.history.Value).Keys(keys).Values(values))
	rows := plan.Rows{Suffix: keys.Suffix}
	v.Plan().Rows, v.History().Rows = rows, rows
	return &versions[K, V]{keys, values, o.history.Value, v.Plan(), v.History()}
}

// table returns the table of the changes that write sends on.
func (v *versions[K, V]) table(changes flow.Stream[K, flow.Change[V]]) *KTable[K, V] {
	changes.Keys = v.keys
	return &KTable[K, V]{
		changes: changes, values: v.values, old: &oldNeed{}, rows: storeRows[K, V](v.latest.Name),
		stores: []*plan.Store{v.latest, v.past}, own: v.latest, asOf: v.asOf,
		history: &history[K]{v.kept, func(env plan.Env) func(K, int64) (bool, error) { return v.in(env, nil).ChangedAfter }},
	}
}

// in returns the store of a task.
func (v *versions[K, V]) in(env plan.Env, refused func(by int64)) *state.VersionedStore[K, V] {
	return state.VersionsIn[K, V](env.Store(v.latest.Name), env.Store(v.past.Name), refused)
}

func (v *versions[K, V]) asOf(env plan.Env) AsOf[K, V] {
	store := v.in(env, nil)
	return func(key K, at int64) (opt.V[V], error) {
		version, ok, err := store.GetAsOf(key, at)
		return opt.V[V]{Value: version.Value, OK: ok}, err
	}
}

// write puts a row, and sends it on.
func (v *versions[K, V]) write(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[V]]) flow.Next[K, opt.V[V]] {
	store := v.in(env, func(by int64) { env.DropLate(n, by) })
	return func(r processor.Record[K, opt.V[V]]) error {
		w, err := store.Write(r.Key, r.Value, r.Timestamp)
		if err != nil || w.Refused {
			return err
		}
		return next(processor.Record[K, flow.Change[V]]{
			Key: r.Key, Value: flow.Change[V]{Old: w.Old, New: r.Value}, Timestamp: r.Timestamp, Headers: r.Headers,
		})
	}
}

// versionedRows is rowsOf for a table with versions.
func versionedRows[K, V any](in flow.Stream[K, opt.V[V]], name string, values serde.Serde[V], o tableOptions) *KTable[K, V] {
	keys := flow.KeySerde(in, fmt.Sprintf("store %q", name))
	v := addVersions(in.T, name, keys, values, o)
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
	return v.table(out)
}

// aggregateVersions is Aggregate for a table with versions.
func aggregateVersions[K, V, A any](in flow.Stream[K, V], op, name string, steps Steps[V, A], values serde.Serde[A], o tableOptions) *KTable[K, A] {
	keys, nullValue := flow.KeySerde(in, fmt.Sprintf("store %q", name)), flow.NullValue(in)
	v := addVersions(in.T, name, keys, values, o)
	sumStores := addExactSums(in.T, name, keys.Suffix, steps.Exact != nil)
	out := flow.Then(in, op, name, func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[A]]) flow.Next[K, V] {
		write, rows, sums := v.write(env, n, next), storeRows[K, A](name)(env), openExactSums(env, sumStores)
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
			var now opt.V[A]
			if sums == nil {
				now = steps.Next(old, r.Value)
			} else if now, err = stepExactly(sums, &keys, steps.Exact, old, r); err != nil {
				return err
			}
			return write(processor.Record[K, opt.V[A]]{
				Key: r.Key, Value: now, Timestamp: later(r.Timestamp, old.OK, at), Headers: r.Headers,
			})
		}
	}, append([]*plan.Store{v.latest, v.past}, sumStores...)...)
	return v.table(out)
}
