// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

// operand prepares a table as the input of a join or GroupBy. It drops out-of-order changes of a versioned table, and
// turns null values into deletions, as a store does.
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

// materializeIf returns operand(t). If needed is true, it first writes the rows to a store of that name. For a table of
// windows, that is a topology error.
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

// materialize writes the rows of t to a store of that name. They can then be looked up, and the old value of each
// change is the value that was emitted before.
func materialize(t *Table, name string, o Options) *Table {
	rows := t.changes.ThenDirect("to-rows", "", t.changes.Types, flow.PassOn)
	rows.Keys = t.changes.Keys
	if !t.windowRows { // t deletes its rows, or keeps them on purpose
		o.NoExpiry = !o.Expire.OK
	}
	out := storeTable(rows, name, valuesOf(rows.T, o, rows.Value, fmt.Sprintf("store %q", name)), o)
	out.closes = t.closes
	return out
}
