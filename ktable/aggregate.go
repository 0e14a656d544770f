// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

// Aggregate adds an aggregation of a grouped stream with a store of that name.
// It is what the methods of kstream.Grouped stand on. A result's timestamp is
// the highest of the values that went into it.
func Aggregate(in flow.Stream, op, name string, steps Steps, options ...Option) *Untyped {
	o := gather(options)
	what := fmt.Sprintf("store %q", name)
	keys := in.KeySerde(what)
	steps, values := steps.prepare(in, o, what)
	if flow.Windowed(in.Key.Reflect()) {
		o.requireExpiry(in.T, what)
	}
	if o.history.OK {
		return aggregateVersions(in, op, name, steps, values, o)
	}
	def := keyValue(in.T, name, in.Key.Codec(keys), steps.Result.Codec(values))
	sums := addExactSums(in.T, name, keys.Suffix, steps.Exact != nil)
	need, later := &oldNeed{}, unsentBy(o.emit)
	withExpiry := expiry(in, def, steps.Result, o.life, later)
	out := in.Step(op, name, in.With(steps.Result), func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		a := newAggregation(env, n, in, keys, steps, sums)
		a.store, a.next = storeOf(env, name), steps.sharing(next)
		if o.emit == window.OnCommit {
			key, results := in.Key.New(), flow.Guard(env, n, a.next)
			env.AtCommit(n, func() error { return a.emitDirty(key, need, results) })
		}
		tells := tells(o.emit, n, 0)
		if !tells {
			a.next = later.keeper(env)
		}
		a.steps = steps.in(env, n, later.kept() || tells && !onlyBuffered(n) && steps.exposes(n, need))
		return a.process
	}, append([]*plan.Store{def}, sums...)...)
	out.Keys, out.Node.Use = keys, steps.use(keys, o.emit)
	out.Node.IgnoresOrder, out.Node.Untimely = steps.IgnoresOrder && o.empty == nil && !o.life.OK, o.emit == window.OnCommit
	table := withExpiry(&Untyped{changes: out, values: values, old: need, rows: storeRows(name, steps.Result), stores: []*plan.Store{def}, own: def, inPlace: steps.Change != nil, lags: o.emit != window.OnUpdate})
	if sums != nil && o.life.OK {
		expireExactSums(table, keys, sums)
	}
	return later.watch(table, out.Node)
}

// An aggregation is that of one task.
type aggregation struct {
	here      flow.Place
	env       plan.Env
	node      *plan.Node
	steps     Steps
	nullKey   func(any) bool // nil where the keys have no null
	nullValue func(any) bool // the same for values
	sums      *exactSums     // nil: the steps do not round
	old, now  any            // places of results

	store *state.KeyValueCore
	next  flow.Entry // nil: nothing is sent on
}

func newAggregation(env plan.Env, n *plan.Node, in flow.Stream, keys serde.Untyped, steps Steps, sums []*plan.Store) *aggregation {
	return &aggregation{
		here: flow.PlaceOf(env, n), env: env, node: n, steps: steps, nullKey: flow.NullTest(keys), nullValue: flow.NullTest(in.Nulls()),
		sums: openExactSums(env, keys, sums), old: steps.Result.New(), now: steps.Result.New(),
	}
}

// drops counts a record with a null key or value, and reports whether r is one.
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

// result returns the result after r, or nil. lent says that others may hold the old one.
func (a *aggregation) result(r *flow.Record, old any, lent bool) (_ any, err error) {
	var ok bool
	if a.sums == nil {
		ok = a.steps.of(lent)(a.now, old, r.Value)
	} else {
		ok, err = a.sums.step(a.steps.Exact, a.now, old, r)
	}
	if !ok {
		return nil, err
	}
	return a.now, err
}

func (a *aggregation) process(r flow.Record) error {
	if a.here.Enter(); a.drops(&r) {
		return nil
	}
	e, err := a.store.Entry(r.Key)
	if err != nil {
		return err
	}
	old, timestamp := a.store.Value(e), later(r.Timestamp, e.OK, e.Timestamp)
	now, err := a.result(&r, old, e.Lent())
	if err != nil {
		return err
	}
	if a.next == nil {
		a.store.Set(e, now, timestamp)
		return nil
	}
	r.Old, r.Value, r.Timestamp = flow.Keep(a.steps.Result, a.old, old), now, timestamp
	a.store.Set(e, now, timestamp)
	return a.next(r)
}

// emitDirty sends on the latest result of each key that the open layer has
// changed, with what it was at the last commit if anyone needs that. key is a place for keys.
func (a *aggregation) emitDirty(key any, need *oldNeed, next flow.Entry) error {
	return a.store.EachDirty(key, func(e *state.Entry) error {
		r := flow.Record{Key: key, Value: flow.Keep(a.steps.Result, a.now, a.store.Value(e)), Timestamp: e.Timestamp}
		if need.on {
			old, err := a.store.OldOf(e)
			if err != nil {
				return err
			}
			r.Old = flow.Keep(a.steps.Result, a.old, old)
		}
		return next(r)
	})
}
