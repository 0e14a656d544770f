// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A Grouped is a table whose rows are brought together by another key. Its aggregations are tables as well,
// which follow each change of a row: the row's old value is taken out of its group, and the new one is added.
type Grouped[K, V any] struct {
	changes flow.Stream
	values  serde.Untyped
	windows bool // the rows are windows, which end without a deletion
}

// A GroupOption is an option of [KTable.GroupBy].
type GroupOption interface{ applyGroup(*groupOptions) }

type groupOptions struct{ keys any }

type groupOption func(*groupOptions)

func (f groupOption) applyGroup(o *groupOptions) { f(o) }

// Keys says how the keys of groups are encoded. Without it the encoding is found by type. K must be the type
// of the keys.
func Keys[K any](s serde.Serde[K]) GroupOption {
	return groupOption(func(o *groupOptions) { o.keys = s })
}

// GroupBy groups the rows by another key, which f computes. A row whose group is null is in none.
//
//	orders.GroupBy("by-region", func(_ string, o Order) string { return o.Region }).
//		Aggregate("revenue", agg.Sum(func(o Order) int64 { return o.Cents }))
//
// Changes go through the repartition topic <application id>-<name>-repartition. If the table can't tell
// what it has sent on before, as a join by foreign key without [Store], its rows are kept in the store <name>-rows.
// Aggregations of a table of windows need [Expire] or [NoExpiry], and such a table gets no <name>-rows: it needs a [Store].
func (t *KTable[K, V]) GroupBy[K2 any](name string, f func(K, V) K2, options ...GroupOption) *Grouped[K2, V] {
	var o groupOptions
	for _, option := range options {
		option.applyGroup(&o)
	}
	what := fmt.Sprintf("group %q", name)
	values := flow.Values(t.table.changes.T, t.table.values, t.table.changes.Value, what)
	from := keptIf(t.table.vague, t.table, name+"-rows")
	from.old.require()
	keys, ok := o.keys.(serde.Serde[K2])
	if !ok && o.keys != nil {
		plan.GraphOf(t.table.changes.T).Fail(plan.Site(), "%s: Keys was given %T, the keys are of another type", what, o.keys)
	}
	types := flow.TypesOf[K2, flow.Change[V]]() // from here on a change is the value of a record
	keys = flow.KeySerde[K2](flow.Stream{T: from.changes.T, Types: types, Keys: serde.Erase(keys)}, what)
	grouped := from.changes.Then("group-by", "", types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		g := &grouping[K, K2, V]{of: keying[K, V, K2]{f, keys}, next: flow.Send[K2, flow.Change[V]](flow.Guard(env, n, next))}
		return flow.TakeChanges(g.process)
	})
	grouped.Node.Retracts = true
	grouped.Keys, grouped.Values = serde.Erase(keys), serde.Erase(changeSerde(serde.Restore[V](values)))
	return &Grouped[K2, V]{grouped.Repartition(name), values, t.table.closes != nil || t.table.endless}
}

// A grouping is a GroupBy in one task.
type grouping[K, K2, V any] struct {
	of       keying[K, V, K2]
	next     flow.Next[K2, flow.Change[V]]
	from, to []byte // encoded groups; reused
}

// process follows KTableRepartitionMap of Kafka Streams: a row that stays in its group is one change, one that
// goes to another is taken out first.
func (g *grouping[K, K2, V]) process(r processor.Record[K, flow.Change[V]]) error {
	was, out, err := g.of.row(r.Key, r.Value.Old, &g.from)
	if err != nil {
		return err
	}
	now, in, err := g.of.row(r.Key, r.Value.New, &g.to)
	if err != nil {
		return err
	}
	send := func(group K2, c flow.Change[V]) error {
		return g.next(processor.Record[K2, flow.Change[V]]{Key: group, Value: c, Timestamp: r.Timestamp, Headers: r.Headers})
	}
	if out && in && bytes.Equal(g.from, g.to) {
		return send(now, r.Value)
	}
	if out {
		if err := send(was, flow.Change[V]{Old: r.Value.Old}); err != nil {
			return err
		}
	}
	if in {
		return send(now, flow.Change[V]{New: r.Value.New})
	}
	return nil
}

// Count counts the rows of each group in the store of that name. A group without rows stays, with 0; with
// [DeleteIf] it goes.
func (g *Grouped[K, V]) Count(name string, options ...Option) *KTable[K, int64] {
	return Typed[K, int64](aggregateGroups(g.changes, g.windows, "count", name, regroup(agg.Count[V]()), options))
}

// Reduce combines the values of each group. The first value is the first result; then add gets the result so far
// and a value that has come, and remove the result so far and a value that has gone.
func (g *Grouped[K, V]) Reduce(name string, add, remove func(V, V) V, options ...Option) *KTable[K, V] {
	next := func(a opt.V[V], c flow.Change[V]) opt.V[V] {
		if c.Old.OK && a.OK {
			a.Value = remove(a.Value, c.Old.Value)
		}
		switch {
		case !c.New.OK:
			return a
		case !a.OK:
			return c.New
		}
		return opt.Some(add(a.Value, c.New.Value))
	}
	if g.values.Valid() {
		options = append([]Option{UntypedValues(g.values)}, options...)
	}
	return Typed[K, V](aggregateGroups(g.changes, g.windows, "reduce", name, Steps{Result: state.TypeOf[V](), Next: StepOf(next)}, options))
}

// Aggregate folds the values of each group with an aggregator of package agg that can take values out again.
func (g *Grouped[K, V]) Aggregate[A any](name string, a agg.WithRemove[V, A], options ...Option) *KTable[K, A] {
	return Typed[K, A](aggregateGroups(g.changes, g.windows, "aggregate", name, regroup(a), options))
}

func aggregateGroups(changes flow.Stream, windows bool, op, name string, steps Steps, options []Option) *Untyped {
	o := gather(options)
	steps.IgnoresOrder = true // values are taken out in any order, and the changes of one row keep theirs
	o.refuse(changes.T, "groups of a table", "Retention")
	if !windows {
		o.refuse(changes.T, "groups of a table without windows, which last as long as their rows", "Expire")
		options = append(slices.Clip(options), NoExpiry())
	} else {
		o.requireExpiry(changes.T, fmt.Sprintf("%s %q of groups", op, name))
	}
	return Aggregate(changes, op, name, steps, options...)
}

// regroup returns the steps of a for changes of rows. Nothing is taken out of a group that has no result.
func regroup[V, A any](a agg.WithRemove[V, A]) Steps {
	next := func(old opt.V[A], c flow.Change[V]) opt.V[A] {
		out, in := old.OK && c.Old.OK, c.New.OK
		switch {
		case !old.OK && !in:
			return old
		case !old.OK:
			return opt.Some(a.AddOwned(a.Init(), c.New.Value))
		case out && in:
			return opt.Some(a.Replace(old.Value, c.Old.Value, c.New.Value))
		case out:
			return opt.Some(a.Subtract(old.Value, c.Old.Value))
		case in:
			return opt.Some(a.Add(old.Value, c.New.Value))
		}
		return old
	}
	steps := Steps{Result: state.TypeOf[A](), Check: a.Check, Next: StepOf(next)}
	if change := a.Exact(true); change != nil {
		steps.Exact = func(now, old any, sum *exactsum.Sum, value any) bool {
			switch c := value.(*flow.Change[V]); {
			case old != nil:
				*now.(*A) = change(*old.(*A), sum, c.Old, c.New)
			case c.New.OK:
				*now.(*A) = change(a.Init(), sum, opt.None[V](), c.New)
			default:
				return false
			}
			return true
		}
	}
	if changes, _ := a.Changes(); !changes {
		return steps
	}
	steps.Change = StepOf(func(old opt.V[A], c flow.Change[V]) opt.V[A] {
		if !old.OK {
			return next(old, c)
		}
		if c.Old.OK {
			old.Value = a.SubtractOwned(old.Value, c.Old.Value)
		}
		if c.New.OK {
			old.Value = a.AddOwned(old.Value, c.New.Value)
		}
		return old
	})
	return steps
}
