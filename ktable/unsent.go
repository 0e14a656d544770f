// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/window"
)

// unsent are the updates of an aggregation that sends its results later, at commits or when windows close. Lookups see each
// update at once, so the [EarlierRows] of such a table are kept from these.
type unsent struct {
	keepers []func(plan.Env) flow.Entry
}

// unsentBy returns those of an aggregation, or nil if it sends each update on.
func unsentBy(emit window.EmitMode) *unsent {
	if emit == window.OnUpdate {
		return nil
	}
	return &unsent{}
}

// watch lets readers of a table ask for its earlier rows. writer is the aggregation.
func (u *unsent) watch(t *Untyped, writer *plan.Node) *Untyped {
	if u == nil {
		return t
	}
	writers := []*plan.Node{writer}
	if t.life != nil {
		writers = append(writers, t.life.step)
	}
	t.parts = func(reader *plan.Node) func(plan.Env) Lookup {
		e := EarlierRowsOf(t, "")
		u.keepers = append(u.keepers, e.addStore(reader, false))
		for _, n := range writers {
			n.Stores = append(slices.Clip(n.Stores), e.store)
		}
		return e.Rows
	}
	return t
}

// keeper returns what takes the updates in a task, or nil.
func (u *unsent) keeper(env plan.Env) (next flow.Entry) {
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

// kept reports whether earlier rows are kept. An update then must not change a row in place.
func (u *unsent) kept() bool { return u != nil && len(u.keepers) > 0 }
