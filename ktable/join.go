// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// Join is the table of the keys that have a row in both tables. f makes its values, again whenever one of
// the two rows changes; where one is deleted, the result is deleted. A result has the later of the two
// timestamps.
//
//	accounts.Join(balances, func(a Account, cents int64) Statement { ... })
//
// The topics of the two tables must have the same number of partitions, and be partitioned alike. With
// [Store] the result has a store of its own. Tables of time windows must have the same window size.
func (t *KTable[K, V]) Join[V2, R any](other *KTable[K, V2], f func(V, V2) R, options ...Option) *KTable[K, R] {
	join := func(result, a, b any) { *result.(*R) = f(*a.(*V), *b.(*V2)) }
	return Typed[K, R](joinTables(t.table, other.table, "join", false, false, state.TypeOf[R](), join, gather(options)))
}

// LeftJoin is Join with a result for each row of t, whether or not the other table has one for its key.
func (t *KTable[K, V]) LeftJoin[V2, R any](other *KTable[K, V2], f func(V, opt.V[V2]) R, options ...Option) *KTable[K, R] {
	join := func(result, a, b any) { *result.(*R) = f(*a.(*V), flow.Row[V2](b)) }
	return Typed[K, R](joinTables(t.table, other.table, "left-join", true, false, state.TypeOf[R](), join, gather(options)))
}

// OuterJoin is Join with a result for each key that has a row in one of the tables, or in both.
func (t *KTable[K, V]) OuterJoin[V2, R any](other *KTable[K, V2], f func(opt.V[V], opt.V[V2]) R, options ...Option) *KTable[K, R] {
	join := func(result, a, b any) { *result.(*R) = f(flow.Row[V](a), flow.Row[V2](b)) }
	return Typed[K, R](joinTables(t.table, other.table, "outer-join", true, true, state.TypeOf[R](), join, gather(options)))
}

// A joiner returns the result of two rows, which it has put at place, or nil. Either row may be nil.
type joiner = func(place, a, b any) any

// joinTables follows KTableKTableInnerJoin and its neighbours of Kafka Streams: a step behind each table
// joins its changes with the row that the other table has. aAlone and bAlone say whose rows make a result
// without a match.
func joinTables(a *Untyped, b *Untyped, op string, aAlone, bAlone bool, value *state.Type, f func(result, a, b any), o tableOptions) *Untyped {
	flow.CheckWindowSizes(a.changes.T, a.changes.Keys.Name, b.changes.Keys.Name)
	a, b = operand(a), operand(b)
	aStores, bStores := a.Stores(), b.Stores()
	lefts, rights := delayedOf(a), delayedOf(b)
	as, bs := lefts.rows, rights.rows
	join := func(place, l, r any) any {
		if l == nil && (!bAlone || r == nil) || r == nil && !aAlone {
			return nil
		}
		f(place, l, r)
		return place
	}
	vague := a.vague || b.vague || a.lags || b.lags || passes(a.changes.Node, bStores) || passes(b.changes.Node, aStores)
	need := &oldNeed{of: []*oldNeed{a.old, b.old}}
	left := joinSide(a, op, aAlone, vague, bs, bStores, need, value, join)
	right := joinSide(b, op, bAlone, vague, as, aStores, need, value, func(place, r, l any) any { return join(place, l, r) })
	lefts.feed(left.Node, b.changes.Node)
	rights.feed(right.Node, a.changes.Node)
	out := flow.Merge(left, right)
	if out.Keys = a.changes.Keys; !out.Keys.Valid() {
		out.Keys = b.changes.Keys
	}
	return result(op, o, &Untyped{
		changes: out, old: need, stores: slices.Concat(aStores, bStores), vague: vague, lags: a.lags || b.lags, closes: lastToClose(a.closes, b.closes),
		endless: a.endless || b.endless,
		rows:    joinedRows(as, bs, value, join),
		parts: func(reader *plan.Node) func(plan.Env) Lookup {
			return joinedRows(earlierRowsFor(a, reader), earlierRowsFor(b, reader), value, join)
		},
	})
}

// joinedRows looks the rows of a join up in its two tables.
func joinedRows(lefts func(plan.Env) Lookup, rights func(plan.Env) Lookup, value *state.Type, join joiner) func(plan.Env) Lookup {
	return func(env plan.Env) Lookup {
		as, bs, place := lefts(env), rights(env), value.New()
		return func(key any) (any, int64, error) {
			l, at, err := as(key)
			if err != nil {
				return nil, 0, err
			}
			r, rightAt, err := bs(key)
			if l == nil {
				at = rightAt
			}
			return join(place, l, r), later(at, r != nil, rightAt), err
		}
	}
}

// passes reports whether records that reach n may have changed one of the stores on their way. Then one record changes both
// sides of a join, and each side sees the other's new row before that change has come.
func passes(n *plan.Node, stores []*plan.Store) bool {
	return slices.ContainsFunc(n.Upstream(), func(up *plan.Node) bool {
		return slices.ContainsFunc(stores, func(s *plan.Store) bool { return s.Name == up.Name }) // the step that writes it
	})
}

// lastToClose returns when the windows of a join close, nil unless both tables have windows.
func lastToClose(a, b *closes) *closes {
	switch {
	case a == nil || b == nil:
		return nil
	case a.grace < b.grace:
		return b
	}
	return a
}

// joinSide joins the changes of t with the rows of the other table. alone says that a row of t makes a
// result without a match. With vague a deletion is sent on even where there seems to be no result: the other row may
// be gone by now, though its own change has not come.
func joinSide(t *Untyped, op string, alone, vague bool, other func(plan.Env) Lookup, stores []*plan.Store, need *oldNeed, value *state.Type, join joiner) flow.Stream {
	if t.lags {
		t.old.requireAll()
	}
	if alone {
		t.old.requireOfDeletions()
	}
	return t.changes.Then(op, "", t.changes.With(value), func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		rows, old, now := other(env), value.New(), value.New()
		return func(r flow.Record) error {
			match, at, err := rows(r.Key)
			if err != nil {
				return err
			}
			unmatched := alone && (r.Old != nil || r.Value != nil) || vague && r.Value == nil
			if match == nil && !unmatched {
				return nil
			}
			c := flow.Record{Key: r.Key, Value: join(now, r.Value, match), Timestamp: later(r.Timestamp, match != nil, at), Headers: r.Headers}
			if need.on {
				c.Old = join(old, r.Old, match)
			}
			return next(c)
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

// result applies the options of a join to its table.
func result(what string, o tableOptions, t *Untyped) *Untyped {
	o.refuse(t.changes.T, "a join", "Emit", "Retention", "DeleteIf")
	if o.store != "" {
		return kept(t, o.store, o)
	}
	o.refuse(t.changes.T, "a join without ktable.Store", "Versioned", "Expire")
	if o.values != nil {
		t.values = valuesOf(t.changes.T, o, t.changes.Value, what)
	}
	return t
}
