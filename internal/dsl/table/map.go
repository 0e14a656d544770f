// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/pointers"
)

// Filter implements ktable.KTable.Filter.
func Filter(t *Table, keep func(key, value any) bool, options *Options) *Table {
	return derive(t, "filter", t.changes.Value, t.values, true, keeping(keep), *options)
}

// Map returns the table that results from applying f to each row of t. dropsRows says that f may return nil.
func Map(t *Table, value *statestore.Type, dropsRows bool, f Mapper, options *Options) *Table {
	return derive(t, "map-values", value, serdecore.Untyped{}, dropsRows, f, *options)
}

// A Mapper returns a pointer to the new value of a row, or nil to drop the row. It either returns its argument value,
// or writes the new value to the buffer place and returns that.
type Mapper func(place, key, value any) any

// keeping returns a Mapper that drops the rows for which keep returns false.
func keeping(keep func(key, value any) bool) Mapper {
	return func(_, key, value any) any {
		if !keep(key, value) {
			return nil
		}
		return value
	}
}

// apply calls f, or returns nil for a nil row.
func (f Mapper) apply(place, key, row any) any {
	if row == nil {
		return nil
	}
	return f(place, key, row)
}

// derive is mapRows for the program's Filter or Map. If f drops rows, derive requests old values, to recognize a row
// that was dropped before. Windows that are to be stored go into a separate table, so that their rows can expire.
func derive(t *Table, op string, value *statestore.Type, known serdecore.Untyped, dropsRows bool, f Mapper, o Options) *Table {
	own, storesWindows := o, o.Store != "" && t.windowRows
	if storesWindows {
		own = Options{Values: o.Values}
	}
	out := mapRows(t, op, value, known, f, own)
	if dropsRows && t.rows != nil {
		out.old.require()
	}
	if !storesWindows {
		return out
	}
	o.Values = &out.values
	return materialize(out, o.Store, o)
}

// mapRows follows KTableFilter and KTableMapValues of Kafka Streams, with one difference. If a row is dropped both
// before and after a change, and the input has a store, mapRows emits nothing. Kafka Streams emits a deletion, unless
// the filter has a store of its own.
func mapRows(t *Table, op string, value *statestore.Type, known serdecore.Untyped, f Mapper, o Options) *Table {
	o.reject(t.changes.T, "a table that is filtered or mapped: give it to the input table", "Versioned", "Expire", "DeleteIf")
	if o.Store != "" {
		t = latestVersions(t)
	}
	if o.Values != nil || o.Store != "" {
		o.Values = cmp.Or(o.Values, &known)
		known = valuesOf(t.changes.T, o, value, fmt.Sprintf("store %q", o.Store))
	}
	need := &oldValueNeed{upstream: []*oldValueNeed{t.old}}
	rows, asOf, life, defs := mapped(t.rows, value, f), mappedAsOf(t.asOf, value, f), t.expiry, t.stores
	var own *plan.Store
	var uses []*plan.Store
	if o.Store != "" {
		keys := t.changes.KeySerde(fmt.Sprintf("store %q", o.Store))
		own = addKeyValueStore(t.changes.T, o.Store, t.changes.Key.Codec(keys), value.Codec(known))
		uses = []*plan.Store{own}
		rows, asOf, life, defs = storeRows(o.Store, value), nil, nil, uses
	}
	out := t.changes.Then(op, o.Store, t.changes.With(value), func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		var store *statestore.KeyValueCore
		if o.Store != "" {
			store = storeOf(env, o.Store)
		}
		old, now := value.New(), value.New()
		return func(r flow.Record) error {
			c := r
			if c.Value, c.Old = f.apply(now, r.Key, r.Value), nil; need.on || need.deletions {
				c.Old = f.apply(old, r.Key, r.Old)
				if !t.oldUnreliable && !need.all && t.history == nil && c.Old == nil && c.Value == nil && (op == "filter" || r.Value != nil) {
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
	if t.earlierRows != nil && own == nil {
		parts = func(reader *plan.Node) func(plan.Env) Lookup { return mapped(t.earlierRows(reader), value, f) }
	}
	return &Table{changes: out, values: known, old: need, rows: rows, earlierRows: parts, asOf: asOf, expiry: life, history: t.history, stores: defs, own: own, closes: t.closes, emitsLate: t.emitsLate && own == nil, oldUnreliable: t.oldUnreliable, windowRows: t.windowRows}
}

// mapped returns a lookup that applies f to the rows of the input table.
func mapped(rows func(plan.Env) Lookup, value *statestore.Type, f Mapper) func(plan.Env) Lookup {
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

// mappedAsOf is mapped for a lookup by time.
func mappedAsOf(asOf func(plan.Env) AsOf, value *statestore.Type, f Mapper) func(plan.Env) AsOf {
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
