// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// operand returns a table as joins and groups take it: with the latest versions only, and with a deletion where a function
// has returned the null of its type, as stores have it.
func operand[K, V any](t *KTable[K, V]) *KTable[K, V] {
	t = latest(t)
	isNull := flow.NullValue(flow.Stream[K, V]{Values: t.values})
	if isNull == nil {
		return t
	}
	notNull := func(_ K, v V) opt.V[V] { return opt.V[V]{Value: v, OK: !isNull(v)} }
	out := mapRows(t, "without-nulls", t.values, notNull, tableOptions{})
	if out.old.foresees = true; t.rows != nil {
		out.old.requireOfDeletions() // see derive
	}
	return out
}

// keptIf is operand. If needed is true, the rows are first kept in a store of that name, unless they are windows.
func keptIf[K, V any](needed bool, t *KTable[K, V], name string) *KTable[K, V] {
	if !needed {
		return operand(t)
	}
	if t.endless {
		t.changes.T.Graph().Fail(plan.Site(), "windows end without a deletion, so their rows would pile up in the store %[1]q. Give the join or MapValues "+
			"that makes the table the option ktable.Store(%[1]q), and ktable.Expire, well beyond size and grace, or ktable.NoExpiry", name)
	}
	return operand(kept(t, name, tableOptions{values: t.values, forever: true}))
}

// kept puts the rows of t into a store of that name. So they can be looked up, and the old value of each change is the
// one that was sent on before.
func kept[K, V any](t *KTable[K, V], name string, o tableOptions) *KTable[K, V] {
	rows := flow.Step(t.changes, "to-rows", func(_ plan.Env, _ *plan.Node, next flow.Next[K, opt.V[V]]) flow.Next[K, flow.Change[V]] {
		return func(r processor.Record[K, flow.Change[V]]) error {
			return next(processor.Record[K, opt.V[V]]{Key: r.Key, Value: r.Value.New, Timestamp: r.Timestamp, Headers: r.Headers})
		}
	})
	rows.Keys = t.changes.Keys
	if !t.endless { // it deletes its rows, or keeps them on purpose
		o.forever = !o.life.OK
	}
	out := rowsOf(rows, name, valuesOf[V](rows.T, o, fmt.Sprintf("store %q", name)), o)
	out.closes = t.closes
	return out
}
