// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Join is the table of the keys that have a row in both tables. f makes its values, again whenever one of
// the two rows changes; where one is deleted, the result is deleted. A result has the later of the two
// timestamps.
//
//	accounts.Join(balances, func(a Account, cents int64) Statement { ... })
//
// The topics of the two tables must have the same number of partitions, and be partitioned alike. With
// [Store] the result has a store of its own.
func (t *KTable[K, V]) Join[V2, R any](other *KTable[K, V2], f func(V, V2) R, options ...Option) *KTable[K, R] {
	return joinTables(t, other, "join", false, false, func(v opt.V[V], v2 opt.V[V2]) R { return f(v.Value, v2.Value) }, gather(options))
}

// LeftJoin is Join with a result for each row of t, whether or not the other table has one for its key.
func (t *KTable[K, V]) LeftJoin[V2, R any](other *KTable[K, V2], f func(V, opt.V[V2]) R, options ...Option) *KTable[K, R] {
	return joinTables(t, other, "left-join", true, false, func(v opt.V[V], v2 opt.V[V2]) R { return f(v.Value, v2) }, gather(options))
}

// OuterJoin is Join with a result for each key that has a row in one of the tables, or in both.
func (t *KTable[K, V]) OuterJoin[V2, R any](other *KTable[K, V2], f func(opt.V[V], opt.V[V2]) R, options ...Option) *KTable[K, R] {
	return joinTables(t, other, "outer-join", true, true, f, gather(options))
}

// joinTables follows KTableKTableInnerJoin and its neighbours of Kafka Streams: a step behind each table
// joins its changes with the row that the other table has. aAlone and bAlone say whose rows make a result
// without a match.
func joinTables[K, A, B, R any](a *KTable[K, A], b *KTable[K, B], op string, aAlone, bAlone bool, f func(opt.V[A], opt.V[B]) R, o tableOptions) *KTable[K, R] {
	as, aStores := a.Lookup()
	bs, bStores := b.Lookup()
	join := func(l opt.V[A], r opt.V[B]) opt.V[R] {
		if !l.OK && (!bAlone || !r.OK) || !r.OK && !aAlone {
			return opt.None[R]()
		}
		return opt.Some(f(l, r))
	}
	stores := slices.Concat(aStores, bStores)
	vague := a.vague || b.vague || a.lags || b.lags || len(stores) > len(distinct(stores))
	need := &oldNeed{of: []*oldNeed{a.old, b.old}}
	out := flow.Merge(
		joinSide(a, op, aAlone, vague, bs, bStores, need, join),
		joinSide(b, op, bAlone, vague, as, aStores, need, func(r opt.V[B], l opt.V[A]) opt.V[R] { return join(l, r) }),
	)
	if out.Keys = a.changes.Keys; !out.Keys.Valid() {
		out.Keys = b.changes.Keys
	}
	if o.store != "" {
		return kept(out, o.store, o)
	}
	var values serde.Serde[R]
	if o.values != nil {
		values = valuesOf[R](out.T, o, op)
	}
	return &KTable[K, R]{
		changes: out, values: values, old: need, stores: stores, vague: vague, lags: a.lags || b.lags,
		rows: func(env plan.Env) Rows[K, R] {
			as, bs := as(env), bs(env)
			return func(key K) (opt.V[R], int64, error) {
				l, at, err := as(key)
				if err != nil {
					return opt.None[R](), 0, err
				}
				r, rightAt, err := bs(key)
				return join(l, r), later(at, r.OK, rightAt), err
			}
		},
	}
}

// joinSide joins the changes of t with the rows of the other table. alone says that a row of t makes a
// result without a match. With vague a deletion is sent on even where there seems to be no result: the other row may
// be gone by now, though its own change has not come.
func joinSide[K, V, O, R any](t *KTable[K, V], op string, alone, vague bool, other func(plan.Env) Rows[K, O], stores []*plan.Store, need *oldNeed, join func(opt.V[V], opt.V[O]) opt.V[R]) flow.Stream[K, flow.Change[R]] {
	if alone {
		t.old.require()
	}
	return flow.Then(t.changes, op, "", func(env plan.Env, _ *plan.Node, next flow.Next[K, flow.Change[R]]) flow.Next[K, flow.Change[V]] {
		rows := other(env)
		return func(r processor.Record[K, flow.Change[V]]) error {
			match, at, err := rows(r.Key)
			if err != nil {
				return err
			}
			if !match.OK && !vague && (!alone || !r.Value.Old.OK && !r.Value.New.OK) {
				return nil
			}
			c := flow.Change[R]{New: join(r.Value.New, match)}
			if need.on {
				c.Old = join(r.Value.Old, match)
			}
			return next(processor.Record[K, flow.Change[R]]{Key: r.Key, Value: c, Timestamp: later(r.Timestamp, match.OK, at), Headers: r.Headers})
		}
	}, stores...)
}

// later returns the later of two times, of which the second is one only if ok is true.
func later(at int64, ok bool, other int64) int64 {
	if ok {
		return max(at, other)
	}
	return at
}

func distinct(stores []*plan.Store) []*plan.Store {
	var d []*plan.Store
	for _, s := range stores {
		if !slices.Contains(d, s) {
			d = append(d, s)
		}
	}
	return d
}

// kept puts the rows of changes into a store of that name. The changes that it sends on begin with the
// value that was in the store.
func kept[K, V any](changes flow.Stream[K, flow.Change[V]], name string, o tableOptions) *KTable[K, V] {
	rows := flow.Step(changes, "to-rows", func(_ plan.Env, _ *plan.Node, next flow.Next[K, opt.V[V]]) flow.Next[K, flow.Change[V]] {
		return func(r processor.Record[K, flow.Change[V]]) error {
			return next(processor.Record[K, opt.V[V]]{Key: r.Key, Value: r.Value.New, Timestamp: r.Timestamp, Headers: r.Headers})
		}
	})
	rows.Keys = changes.Keys
	return rowsOf(rows, name, valuesOf[V](changes.T, o, fmt.Sprintf("store %q", name)), o)
}

// exact returns the table with changes whose old values are those that were sent on before, and with rows that
// can be looked up. If t can't give them, the rows are kept in the store <name>-rows.
func (t *KTable[K, V]) exact(name string, values serde.Serde[V]) *KTable[K, V] {
	if t.vague || t.rows == nil {
		t = kept(t.changes, name+"-rows", tableOptions{values: values})
	}
	t.old.require()
	return t
}
