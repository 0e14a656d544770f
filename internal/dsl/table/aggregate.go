// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/window"
)

// Aggregate adds an aggregation of a grouped stream without windows, with a store of that name. A result has the
// highest timestamp of the values that went into it.
func Aggregate(in flow.Stream, op, name string, updater Updater, options *Options) *Table {
	o := *options
	what := fmt.Sprintf("store %q", name)
	keys := in.KeySerde(what)
	updater, values := updater.prepare(in, o, what)
	if flow.Windowed(in.Key.Reflect()) {
		o.requireExpiry(in.T, what)
	}
	if o.History.OK {
		return aggregateVersions(in, op, name, updater, values, o)
	}
	def := addKeyValueStore(in.T, name, in.Key.Codec(keys), updater.Result.Codec(values))
	sums := addExactSums(in.T, name, keys.Suffix, updater.Exact != nil)
	need, pending := &oldValueNeed{}, pendingUpdatesFor(o.Emit)
	withExpiry := addExpiry(in, def, updater.Result, o.Expire, pending)
	out := in.ThenDirect(op, name, in.With(updater.Result), func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		a := newAggregation(env, n, in, keys, updater, sums)
		a.store, a.next = storeOf(env, name), updater.sharing(next)
		if o.Emit == window.OnCommit {
			key, results := in.Key.New(), flow.Guard(env, n, a.next)
			env.AtCommit(n, func() error { return a.emitDirty(key, need, results) })
		}
		emitsEach := emitsEachUpdate(o.Emit, n, 0)
		if !emitsEach {
			a.next = pending.keeper(env)
		}
		a.updater = updater.forTask(env, n, pending.kept() || emitsEach && !onlyBuffered(n) && updater.exposes(n, need))
		return a.process
	}, append([]*plan.Store{def}, sums...)...)
	out.Keys, out.Node.Use = keys, updater.use(keys, o.Emit)
	out.Node.IgnoresOrder, out.Node.Untimely = updater.IgnoresOrder && o.DeleteIf == nil && !o.Expire.OK, o.Emit == window.OnCommit
	table := withExpiry(&Table{changes: out, values: values, old: need, rows: storeRows(name, updater.Result), stores: []*plan.Store{def}, own: def, inPlace: updater.Change != nil, emitsLate: o.Emit != window.OnUpdate})
	if sums != nil && o.Expire.OK {
		expireExactSums(table, keys, sums)
	}
	return pending.watch(table, out.Node)
}

// An aggregation is an Aggregate operator in one task.
type aggregation struct {
	here      flow.Place
	env       plan.Env
	node      *plan.Node
	updater   Updater
	nullKey   func(any) bool // nil if the key type has no null
	nullValue func(any) bool // nil if the value type has no null
	sums      *exactSums     // nil unless the updater sums floats, which it must round
	old, now  any            // reused buffers for results

	store *statestore.KeyValueCore
	next  flow.Entry // nil if updates are not forwarded
}

func newAggregation(env plan.Env, n *plan.Node, in flow.Stream, keys serdecore.Untyped, updater Updater, sums []*plan.Store) *aggregation {
	return &aggregation{
		here: flow.PlaceOf(env, n), env: env, node: n, updater: updater, nullKey: flow.NullTest(keys), nullValue: flow.NullTest(in.Nulls()),
		sums: openExactSums(env, keys, sums), old: updater.Result.New(), now: updater.Result.New(),
	}
}

// drops reports whether r has a null key or value, and counts it as dropped if so.
func (a *aggregation) drops(r *flow.Record) bool {
	switch {
	case a.nullKey != nil && a.nullKey(r.Key):
		a.env.Drop(a.node, "null key")
	case a.nullValue != nil && a.nullValue(r.Value):
		a.env.Drop(a.node, "null value")
	default:
		return false
	}
	return true
}

// result returns the result after r, or nil to delete the row. If lent is true, others may hold the old result.
func (a *aggregation) result(r *flow.Record, old any, lent bool) (_ any, err error) {
	var ok bool
	if a.sums == nil {
		ok = a.updater.updateFunc(lent)(a.now, old, r.Value)
	} else {
		ok, err = a.sums.update(a.updater.Exact, a.now, old, r)
	}
	if !ok {
		return nil, err
	}
	return a.now, err
}

func (a *aggregation) process(r flow.Record) error {
	if a.here.Diverts() {
		return a.here.Trace(r, a.process)
	}
	if a.here.Enter(); a.drops(&r) {
		return nil
	}
	e, err := a.store.Entry(r.Key)
	if err != nil {
		return err
	}
	old, timestamp := a.store.Value(e), laterTime(r.Timestamp, e.OK, e.Timestamp)
	now, err := a.result(&r, old, e.Lent())
	if err != nil {
		return err
	}
	if a.next == nil {
		a.store.Set(e, now, timestamp)
		return nil
	}
	r.Old, r.Value, r.Timestamp = flow.Keep(a.updater.Result, a.old, old), now, timestamp
	a.store.Set(e, now, timestamp)
	return a.next(r)
}

// emitDirty emits the latest result of each key that has changed since the last commit. If an operator needs old
// values, the change includes the result at that commit. key is a buffer for keys.
func (a *aggregation) emitDirty(key any, need *oldValueNeed, next flow.Entry) error {
	return a.store.EachDirty(key, func(e *statestore.Entry) error {
		r := flow.Record{Key: key, Value: flow.Keep(a.updater.Result, a.now, a.store.Value(e)), Timestamp: e.Timestamp}
		if need.on {
			old, err := a.store.OldOf(e)
			if err != nil {
				return err
			}
			r.Old = flow.Keep(a.updater.Result, a.old, old)
		}
		return next(r)
	})
}
