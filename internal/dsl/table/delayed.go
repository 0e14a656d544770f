// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rowhistory"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A delayed is a table as a join with another table sees it. If the table runs ahead of the other one, its changes take a
// [plan.Detour], and the join finds the rows of the changes that have come out of that. Only the keys pass the topic.
type delayed struct{ earlier *EarlierRows }

func delayedOf(t *Table) delayed { return delayed{EarlierRowsOf(t, "")} }

// feed names the operator that gets the table's changes, and the node whose rows it looks up.
func (d delayed) feed(n, other *plan.Node) {
	if n.LooksUp = other; d.earlier.table.reportsOldRows() {
		n.Detour = d.detour
	}
}

// rows returns the lookup of a task.
func (d delayed) rows(env plan.Env) Lookup {
	return d.earlier.rowsBy(env, (*rowhistory.Rows).First)
}

func (d delayed) detour(name string) *plan.Node {
	t := d.earlier.table
	keys := t.changes.Then("changed-keys", "", t.changes.With(state.TypeOf[[]byte]()), func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		empty := &[]byte{}
		return func(r flow.Record) error {
			r.Value, r.Old = empty, nil
			return next(r)
		}
	})
	keys.Keys, keys.Values = t.changes.Keys, serde.Erase(rawBytes)
	out := keys.Repartition(plan.GraphOf(keys.T).FreeName(name)).Then("changed-rows", "", t.changes.Types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		before, after := d.rows(env), d.earlier.Rows(env)
		return func(r flow.Record) (err error) {
			if r.Old, _, err = before(r.Key); err != nil {
				return err
			}
			if r.Value, _, err = after(r.Key); err != nil {
				return err
			}
			return next(r)
		}
	}, t.stores...)
	out.Node.LooksUp = t.changes.Node
	d.earlier.keep(out.Node, true)
	return out.Node
}
