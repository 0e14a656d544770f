// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A Grouped holds the changes of a table, repartitioned by a group key.
type Grouped struct {
	changes flow.Stream
	values  serdecore.Untyped
	windows bool // the rows are windows, which end without a deletion
}

// GroupBy implements ktable.KTable.GroupBy. If keys is the zero Serde, the serde is found by type.
func GroupBy[K, V, K2 any](t *Table, name string, f func(K, V) K2, keys serde.Serde[K2]) *Grouped {
	what := fmt.Sprintf("group %q", name)
	values := flow.Values(t.changes.T, t.values, t.changes.Value, what)
	from := materializeIf(t.oldUnreliable, t, name+"-rows")
	from.old.require()
	types := flow.TypesOf[K2, flow.Change[V]]() // from here on, the value of a record is a change
	keys = flow.KeySerde[K2](flow.Stream{T: from.changes.T, Types: types, Keys: serdeconv.Erase(keys)}, what)
	grouped := from.changes.Then("group-by", "", types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		g := &grouping[K, K2, V]{of: keyExtractor[K, V, K2]{f, keys}, next: flow.Send[K2, flow.Change[V]](flow.Guard(env, n, next))}
		return flow.TakeChanges(g.process)
	})
	grouped.Node.Retracts = true
	grouped.Keys, grouped.Values = serdeconv.Erase(keys), serdeconv.Erase(changeSerde(serdeconv.Restore[V](values)))
	return &Grouped{grouped.Repartition(name), values, t.closes != nil || t.windowRows}
}

// A grouping is a GroupBy in one task.
type grouping[K, K2, V any] struct {
	of       keyExtractor[K, V, K2]
	next     flow.Next[K2, flow.Change[V]]
	from, to []byte // encoded groups; reused
}

// process follows KTableRepartitionMap of Kafka Streams. A row that stays in its group becomes one change. A row that
// moves is first removed from its old group.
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

// CountGroups implements ktable.Grouped.Count.
func CountGroups[V any](g *Grouped, name string, options *Options) *Table {
	return g.aggregate("count", name, regroup(agg.Count[V]()), options)
}

// ReduceGroups implements ktable.Grouped.Reduce.
func ReduceGroups[V any](g *Grouped, name string, add, remove func(V, V) V, options *Options) *Table {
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
	options.DefaultValues(g.values)
	return g.aggregate("reduce", name, Updater{Result: statestore.TypeOf[V](), Next: UpdateOf(next)}, options)
}

// AggregateGroups implements ktable.Grouped.Aggregate.
func AggregateGroups[V, A any](g *Grouped, name string, a agg.WithRemove[V, A], options *Options) *Table {
	return g.aggregate("aggregate", name, regroup(a), options)
}

func (g *Grouped) aggregate(op, name string, updater Updater, options *Options) *Table {
	o := *options
	updater.IgnoresOrder = true // values are removed in any order, and the changes of one row stay in order
	o.reject(g.changes.T, "groups of a table", "Retention")
	if !g.windows {
		o.reject(g.changes.T, "groups of a table without windows, which last as long as their rows", "Expire")
		o.NoExpiry = true
	} else {
		o.requireExpiry(g.changes.T, fmt.Sprintf("%s %q of groups", op, name))
	}
	return Aggregate(g.changes, op, name, updater, &o)
}

// regroup returns the updater that applies changes of rows with a. Nothing is removed from a group that has no result.
func regroup[V, A any](a agg.WithRemove[V, A]) Updater {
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
	traits := aggtraits.Of[V, A](a)
	check := func(encoding string) error { return errors.Join(traits.RemoveErr, traits.Check(encoding)) }
	updater := Updater{Result: statestore.TypeOf[A](), Check: check, Next: UpdateOf(next)}
	if change := traits.Exact; change != nil {
		updater.Exact = func(now, old any, sum *exactsum.Sum, value any) bool {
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
	if !traits.InPlace {
		return updater
	}
	updater.Change = UpdateOf(func(old opt.V[A], c flow.Change[V]) opt.V[A] {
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
	return updater
}
