// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// Filter is the table of the rows for which keep answers true. A row that was kept
// and is not any more is deleted. With [Store] the result has a store of its own.
func (t *KTable[K, V]) Filter(keep func(K, V) bool, options ...Option) *KTable[K, V] {
	return derive(t, "filter", t.values, true, func(k K, v V) opt.V[V] { return opt.V[V]{Value: v, OK: keep(k, v)} }, gather(options))
}

// MapValues is the table whose values are f of these. With [Store] the result has
// a store of its own.
func (t *KTable[K, V]) MapValues[V2 any](f func(V) V2, options ...Option) *KTable[K, V2] {
	return derive(t, "map-values", serde.Serde[V2]{}, false, func(_ K, v V) opt.V[V2] { return opt.Some(f(v)) }, gather(options))
}

// MapRows is MapValues for a function that looks at the key as well, and that may
// leave a row out.
func (t *KTable[K, V]) MapRows[V2 any](f func(K, V) opt.V[V2], options ...Option) *KTable[K, V2] {
	return derive(t, "map-values", serde.Serde[V2]{}, true, f, gather(options))
}

// derive is mapRows for the program. If f leaves rows out, the operator needs the old values to tell a row that was left out
// before. A store of windows is a table of its own, so that it can expire.
func derive[K, V, V2 any](t *KTable[K, V], op string, known serde.Serde[V2], leavesOut bool, f func(K, V) opt.V[V2], o tableOptions) *KTable[K, V2] {
	own, storesWindows := o, o.store != "" && t.endless
	if storesWindows {
		own = tableOptions{values: o.values}
	}
	out := mapRows(t, op, known, f, own)
	if leavesOut && t.rows != nil {
		out.old.require()
	}
	if !storesWindows {
		return out
	}
	o.values = out.values
	return kept(out, o.store, o)
}

// mapRows follows KTableFilter and KTableMapValues of Kafka Streams, but for rows that are
// left out before and after a change: a table behind a store knows both, and sends nothing.
// Kafka Streams sends a deletion, unless the filter has a store of its own.
func mapRows[K, V, V2 any](t *KTable[K, V], op string, known serde.Serde[V2], f func(K, V) opt.V[V2], o tableOptions) *KTable[K, V2] {
	o.refuse(t.changes.T, "a table that is filtered or mapped: give it to the table before", "Versioned", "Expire", "DeleteIf")
	if o.store != "" {
		t = latest(t)
	}
	apply := func(k K, row opt.V[V]) opt.V[V2] {
		if !row.OK {
			return opt.None[V2]()
		}
		return f(k, row.Value)
	}
	if o.values != nil || o.store != "" {
		if o.values == nil {
			o.values = known
		}
		known = valuesOf[V2](t.changes.T, o, fmt.Sprintf("store %q", o.store))
	}
	need := &oldNeed{of: []*oldNeed{t.old}}
	rows, asOf, life, defs := mapped(t.rows, apply), mappedAsOf(t.asOf, apply), t.life, t.stores
	var own *plan.Store
	var uses []*plan.Store
	if o.store != "" {
		keys := flow.KeySerde(t.changes, fmt.Sprintf("store %q", o.store))
		own = keyValue(t.changes.T, o.store, keys, known)
		uses = []*plan.Store{own}
		rows, asOf, life, defs = storeRows[K, V2](o.store), nil, nil, uses
	}
	out := flow.Then(t.changes, op, o.store, func(env plan.Env, _ *plan.Node, next flow.Next[K, flow.Change[V2]]) flow.Next[K, flow.Change[V]] {
		var store *state.KeyValueStore[K, V2]
		if o.store != "" {
			store = state.Typed[*state.KeyValueStore[K, V2]](env.Store(o.store))
		}
		return func(r processor.Record[K, flow.Change[V]]) error {
			c := flow.Change[V2]{New: apply(r.Key, r.Value.New)}
			if need.on || need.deletions {
				c.Old = apply(r.Key, r.Value.Old)
				if !t.vague && !need.all && t.history == nil && !c.Old.OK && !c.New.OK && (op == "filter" || r.Value.New.OK) {
					return nil
				}
			}
			if store != nil {
				if err := put(store, r.Key, c.New, r.Timestamp); err != nil {
					return err
				}
			}
			return next(processor.Record[K, flow.Change[V2]]{Key: r.Key, Value: c, Timestamp: r.Timestamp, Headers: r.Headers})
		}
	}, uses...)
	out.Keys, out.Node.Use = t.changes.Keys, plan.Use{PassesValues: own == nil, DigestsValues: pointers.None(reflect.TypeFor[V2]()), BorrowsHeaders: true}
	var parts rowsFor[K, V2]
	if t.parts != nil && own == nil {
		parts = func(reader *plan.Node) func(plan.Env) Rows[K, V2] { return mapped(t.parts(reader), apply) }
	}
	return &KTable[K, V2]{changes: out, values: known, old: need, rows: rows, parts: parts, asOf: asOf, life: life, history: t.history, stores: defs, own: own, closes: t.closes, lags: t.lags && own == nil, vague: t.vague, endless: t.endless}
}

// mapped looks rows up in the table that they are made of.
func mapped[K, V, V2 any](rows func(plan.Env) Rows[K, V], apply func(K, opt.V[V]) opt.V[V2]) func(plan.Env) Rows[K, V2] {
	if rows == nil {
		return nil
	}
	return func(env plan.Env) Rows[K, V2] {
		up := rows(env)
		return func(key K) (opt.V[V2], int64, error) {
			row, timestamp, err := up(key)
			return apply(key, row), timestamp, err
		}
	}
}

// mappedAsOf is mapped for rows as they were at a time.
func mappedAsOf[K, V, V2 any](asOf func(plan.Env) AsOf[K, V], apply func(K, opt.V[V]) opt.V[V2]) func(plan.Env) AsOf[K, V2] {
	if asOf == nil {
		return nil
	}
	return func(env plan.Env) AsOf[K, V2] {
		up := asOf(env)
		return func(key K, at int64) (opt.V[V2], error) {
			row, err := up(key, at)
			return apply(key, row), err
		}
	}
}

// put sets or deletes a row without reading it.
func put[K, V any](store *state.KeyValueStore[K, V], key K, row opt.V[V], timestamp int64) error {
	if row.OK {
		return store.Put(key, row.Value, timestamp)
	}
	return store.Delete(key, timestamp)
}
