// SPDX-License-Identifier: Apache-2.0

package table

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A joiner joins two rows, either of which may be nil. It writes the result to the buffer place and returns that
// buffer, or returns nil for no result.
type joiner = func(place, a, b any) any

// Join adds a join of two tables by key. As in KTableKTableInnerJoin and its siblings in Kafka Streams, an operator
// after each table joins that table's changes with the other table's rows. If aAlone is true, a row of the first table
// has a result even without a match. bAlone says the same of the second table.
func Join(a *Table, b *Table, op string, aAlone, bAlone bool, value *statestore.Type, f func(result, a, b any), options *Options) *Table {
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
	oldUnreliable := a.oldUnreliable || b.oldUnreliable || a.emitsLate || b.emitsLate || writtenUpstream(a.changes.Node, bStores) || writtenUpstream(b.changes.Node, aStores)
	need := &oldValueNeed{upstream: []*oldValueNeed{a.old, b.old}}
	left := joinSide(a, op, aAlone, oldUnreliable, bs, bStores, need, value, join)
	right := joinSide(b, op, bAlone, oldUnreliable, as, aStores, need, value, func(place, r, l any) any { return join(place, l, r) })
	lefts.feed(left.Node, b.changes.Node)
	rights.feed(right.Node, a.changes.Node)
	out := flow.Merge(left, right)
	if out.Keys = a.changes.Keys; !out.Keys.Valid() {
		out.Keys = b.changes.Keys
	}
	return applyJoinOptions(op, *options, &Table{
		changes: out, old: need, stores: slices.Concat(aStores, bStores), oldUnreliable: oldUnreliable, emitsLate: a.emitsLate || b.emitsLate, closes: lastToClose(a.closes, b.closes),
		windowRows: a.windowRows || b.windowRows,
		rows:       joinedRows(as, bs, value, join),
		earlierRows: func(reader *plan.Node) func(plan.Env) Lookup {
			return joinedRows(earlierRowsFor(a, reader), earlierRowsFor(b, reader), value, join)
		},
	})
}

// joinedRows returns a lookup that computes the rows of a join from its two tables.
func joinedRows(lefts func(plan.Env) Lookup, rights func(plan.Env) Lookup, value *statestore.Type, join joiner) func(plan.Env) Lookup {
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
			return join(place, l, r), laterTime(at, r != nil, rightAt), err
		}
	}
}

// writtenUpstream reports whether a record may change one of the stores before it reaches n. If so, one record can
// change both sides of a join, and each side may look up the other's new row before it receives that row's change.
func writtenUpstream(n *plan.Node, stores []*plan.Store) bool {
	return slices.ContainsFunc(n.Upstream(), func(up *plan.Node) bool {
		return slices.ContainsFunc(stores, func(s *plan.Store) bool { return s.Name == up.Name }) // the operator that writes it
	})
}

// lastToClose returns the close rule of a join's windows. It is nil unless both tables have windows.
func lastToClose(a, b *closeRule) *closeRule {
	switch {
	case a == nil || b == nil:
		return nil
	case a.grace < b.grace:
		return b
	}
	return a
}

// joinSide joins the changes of t with the rows of the other table. The flag alone says that a row of t has a result
// without a match.
//
// If oldUnreliable is true, a deletion is emitted even if the other table has no row. That row may have just been
// deleted, with its change still on the way, so a result may exist.
func joinSide(t *Table, op string, alone, oldUnreliable bool, other func(plan.Env) Lookup, stores []*plan.Store, need *oldValueNeed, value *statestore.Type, join joiner) flow.Stream {
	if t.emitsLate {
		t.old.requireAll()
	}
	if alone {
		t.old.requireOfDeletions()
	}
	return t.changes.Then(op, "", t.changes.With(value), func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		here, rows, old, now := flow.PlaceOf(env, n), other(env), value.New(), value.New()
		return func(r flow.Record) error {
			match, at, err := rows(r.Key)
			if err != nil {
				return err
			}
			if match == nil {
				here.Explain(plan.Unmatched, "the other table has no row for the key")
			}
			unmatched := alone && (r.Old != nil || r.Value != nil) || oldUnreliable && r.Value == nil
			if match == nil && !unmatched {
				return nil
			}
			c := flow.Record{Key: r.Key, Value: join(now, r.Value, match), Timestamp: laterTime(r.Timestamp, match != nil, at), Headers: r.Headers}
			if need.on {
				c.Old = join(old, r.Old, match)
			}
			return next(c)
		}
	}, stores...)
}

// laterTime returns the later of two times. If ok is false, it returns the first.
func laterTime(at int64, ok bool, other int64) int64 {
	if ok {
		return max(at, other)
	}
	return at
}

// applyJoinOptions applies the options of a join to its table.
func applyJoinOptions(what string, o Options, t *Table) *Table {
	o.reject(t.changes.T, "a join", "Emit", "Retention", "DeleteIf")
	if o.Store != "" {
		return materialize(t, o.Store, o)
	}
	o.reject(t.changes.T, "a join without ktable.Store", "Versioned", "Expire")
	if o.Values != nil {
		t.values = valuesOf(t.changes.T, o, t.changes.Value, what)
	}
	return t
}
