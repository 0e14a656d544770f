// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// Filter is the table of the rows for which keep answers true. A row that was kept
// and is not any more is deleted. With [Store] the result has a store of its own.
func (t *KTable[K, V]) Filter(keep func(K, V) bool, options ...Option) *KTable[K, V] {
	return Typed[K, V](filter(t.table, func(key, value any) bool { return keep(*key.(*K), *value.(*V)) }, options))
}

func filter(t *Untyped, keep func(key, value any) bool, options []Option) *Untyped {
	return derive(t, "filter", t.changes.Value, t.values, true, keeping(keep), gather(options))
}

// MapValues is the table whose values are f of these. With [Store] the result has
// a store of its own.
func (t *KTable[K, V]) MapValues[V2 any](f func(V) V2, options ...Option) *KTable[K, V2] {
	return Typed[K, V2](derive(t.table, "map-values", state.TypeOf[V2](), serde.Untyped{}, false, func(place, _, value any) any {
		*place.(*V2) = f(*value.(*V))
		return place
	}, gather(options)))
}

// MapRows is MapValues for a function that looks at the key as well, and that may
// leave a row out.
func (t *KTable[K, V]) MapRows[V2 any](f func(K, V) opt.V[V2], options ...Option) *KTable[K, V2] {
	return Typed[K, V2](derive(t.table, "map-values", state.TypeOf[V2](), serde.Untyped{}, true, func(place, key, value any) any {
		row := f(*key.(*K), *value.(*V))
		if *place.(*V2) = row.Value; !row.OK {
			return nil
		}
		return place
	}, gather(options)))
}

// A mapper returns what becomes of a row: value itself, a new one that it has put at place, or nil.
type mapper func(place, key, value any) any

// keeping returns the mapper that leaves rows out.
func keeping(keep func(key, value any) bool) mapper {
	return func(_, key, value any) any {
		if !keep(key, value) {
			return nil
		}
		return value
	}
}

// apply is f for a row that may not be there.
func (f mapper) apply(place, key, row any) any {
	if row == nil {
		return nil
	}
	return f(place, key, row)
}

// derive is mapRows for the program. If f leaves rows out, the operator needs the old values to tell a row that was left out
// before. A store of windows is a table of its own, so that it can expire.
func derive(t *Untyped, op string, value *state.Type, known serde.Untyped, leavesOut bool, f mapper, o tableOptions) *Untyped {
	own, storesWindows := o, o.store != "" && t.endless
	if storesWindows {
		own = tableOptions{values: o.values}
	}
	out := mapRows(t, op, value, known, f, own)
	if leavesOut && t.rows != nil {
		out.old.require()
	}
	if !storesWindows {
		return out
	}
	o.values = &out.values
	return kept(out, o.store, o)
}

// mapRows follows KTableFilter and KTableMapValues of Kafka Streams, but for rows that are
// left out before and after a change: a table behind a store knows both, and sends nothing.
// Kafka Streams sends a deletion, unless the filter has a store of its own.
func mapRows(t *Untyped, op string, value *state.Type, known serde.Untyped, f mapper, o tableOptions) *Untyped {
	o.refuse(t.changes.T, "a table that is filtered or mapped: give it to the table before", "Versioned", "Expire", "DeleteIf")
	if o.store != "" {
		t = latest(t)
	}
	if o.values != nil || o.store != "" {
		o.values = cmp.Or(o.values, &known)
		known = valuesOf(t.changes.T, o, value, fmt.Sprintf("store %q", o.store))
	}
	need := &oldNeed{of: []*oldNeed{t.old}}
	rows, asOf, life, defs := mapped(t.rows, value, f), mappedAsOf(t.asOf, value, f), t.life, t.stores
	var own *plan.Store
	var uses []*plan.Store
	if o.store != "" {
		keys := t.changes.KeySerde(fmt.Sprintf("store %q", o.store))
		own = keyValue(t.changes.T, o.store, t.changes.Key.Codec(keys), value.Codec(known))
		uses = []*plan.Store{own}
		rows, asOf, life, defs = storeRows(o.store, value), nil, nil, uses
	}
	out := t.changes.Then(op, o.store, t.changes.With(value), func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		var store *state.KeyValueCore
		if o.store != "" {
			store = storeOf(env, o.store)
		}
		old, now := value.New(), value.New()
		return func(r flow.Record) error {
			c := r
			if c.Value, c.Old = f.apply(now, r.Key, r.Value), nil; need.on || need.deletions {
				c.Old = f.apply(old, r.Key, r.Old)
				if !t.vague && !need.all && t.history == nil && c.Old == nil && c.Value == nil && (op == "filter" || r.Value != nil) {
					return nil
				}
			}
			if store != nil {
				if err := store.Put(c.Key, c.Value, c.Timestamp); err != nil {
					return err
				}
			}
			return next(c)
		}
	}, uses...)
	out.Keys, out.Node.Use = t.changes.Keys, plan.Use{PassesValues: own == nil, DigestsValues: pointers.None(value.Reflect()), BorrowsHeaders: true}
	var parts rowsFor
	if t.parts != nil && own == nil {
		parts = func(reader *plan.Node) func(plan.Env) Lookup { return mapped(t.parts(reader), value, f) }
	}
	return &Untyped{changes: out, values: known, old: need, rows: rows, parts: parts, asOf: asOf, life: life, history: t.history, stores: defs, own: own, closes: t.closes, lags: t.lags && own == nil, vague: t.vague, endless: t.endless}
}

// mapped looks rows up in the table that they are made of.
func mapped(rows func(plan.Env) Lookup, value *state.Type, f mapper) func(plan.Env) Lookup {
	if rows == nil {
		return nil
	}
	return func(env plan.Env) Lookup {
		up, place := rows(env), value.New()
		return func(key any) (any, int64, error) {
			row, timestamp, err := up(key)
			return f.apply(place, key, row), timestamp, err
		}
	}
}

// mappedAsOf is mapped for rows as they were at a time.
func mappedAsOf(asOf func(plan.Env) AsOf, value *state.Type, f mapper) func(plan.Env) AsOf {
	if asOf == nil {
		return nil
	}
	return func(env plan.Env) AsOf {
		up, place := asOf(env), value.New()
		return func(key any, at int64) (any, error) {
			row, err := up(key, at)
			return f.apply(place, key, row), err
		}
	}
}
