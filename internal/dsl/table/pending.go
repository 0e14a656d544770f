// SPDX-License-Identifier: Apache-2.0

package table

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/window"
)

// pendingUpdates tracks the updates of an aggregation that emits its results later, on commit or on close. Lookups see
// each update at once, so the [EarlierRows] of such a table are recorded from these updates, not from its emitted
// changes.
type pendingUpdates struct {
	keepers []func(plan.Env) flow.Entry
}

// pendingUpdatesFor returns nil for an aggregation that emits each update.
func pendingUpdatesFor(emit window.EmitMode) *pendingUpdates {
	if emit == window.OnUpdate {
		return nil
	}
	return &pendingUpdates{}
}

// watch lets the readers of t request its earlier rows. The node writer is the aggregation that updates t.
func (u *pendingUpdates) watch(t *Table, writer *plan.Node) *Table {
	if u == nil {
		return t
	}
	writers := []*plan.Node{writer}
	if t.expiry != nil {
		writers = append(writers, t.expiry.node)
	}
	t.earlierRows = func(reader *plan.Node) func(plan.Env) Lookup {
		e := EarlierRowsOf(t, "")
		u.keepers = append(u.keepers, e.addStore(reader, false))
		for _, n := range writers {
			n.Stores = append(slices.Clip(n.Stores), e.store)
		}
		return e.Rows
	}
	return t
}

// keeper returns the entry that receives the updates in one task, or nil if no reader needs them.
func (u *pendingUpdates) keeper(env plan.Env) (next flow.Entry) {
	if !u.kept() {
		return nil
	}
	for _, keeper := range u.keepers {
		before, keep := next, keeper(env)
		if next = keep; before != nil {
			next = func(r flow.Record) error {
				if err := before(r); err != nil {
					return err
				}
				return keep(r)
			}
		}
	}
	return next
}

// kept reports whether earlier rows are kept. An update must then not modify a row in place.
func (u *pendingUpdates) kept() bool { return u != nil && len(u.keepers) > 0 }
