// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

// operand returns a table as joins and groups take it: with the latest versions only, and with a deletion where a function
// has returned the null of its type, as stores have it.
func operand(t *Table) *Table {
	t = latestVersions(t)
	nulls := flow.Stream{Types: t.changes.Types, Values: t.values}.Nulls()
	if !nulls.Nullable() {
		return t
	}
	notNull := keeping(func(_, value any) bool { return !nulls.IsNull(value) })
	out := mapRows(t, "without-nulls", t.changes.Value, t.values, notNull, Options{})
	if out.old.detectsDeletions = true; t.rows != nil {
		out.old.requireOfDeletions() // see derive
	}
	return out
}

// materializeIf is operand. If needed is true, the rows are first kept in a store of that name, unless they are windows.
func materializeIf(needed bool, t *Table, name string) *Table {
	if !needed {
		return operand(t)
	}
	if t.windowRows {
		plan.GraphOf(t.changes.T).Fail(plan.Site(), "windows end without a deletion, so their rows would pile up in the store %[1]q. Give the join or MapValues "+
			"that makes the table the option ktable.Store(%[1]q), and ktable.Expire, well beyond size and grace, or ktable.NoExpiry", name)
	}
	return operand(materialize(t, name, Options{Values: &t.values, NoExpiry: true}))
}

// materialize puts the rows of t into a store of that name. So they can be looked up, and the old value of each change is the
// one that was sent on before.
func materialize(t *Table, name string, o Options) *Table {
	rows := t.changes.ThenDirect("to-rows", "", t.changes.Types, flow.PassOn)
	rows.Keys = t.changes.Keys
	if !t.windowRows { // it deletes its rows, or keeps them on purpose
		o.NoExpiry = !o.Expire.OK
	}
	out := storeTable(rows, name, valuesOf(rows.T, o, rows.Value, fmt.Sprintf("store %q", name)), o)
	out.closes = t.closes
	return out
}
