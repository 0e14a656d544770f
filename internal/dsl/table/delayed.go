// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rowhistory"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A delayed is one input of a table-table join. If the table runs ahead of the other input in event time, its changes
// wait in an extra repartition topic, a [plan.Detour]. The join then sees each row as of the last change that was read
// back from that topic. The topic holds only the keys; the rows wait in [EarlierRows].
type delayed struct{ earlier *EarlierRows }

func delayedOf(t *Table) delayed { return delayed{EarlierRowsOf(t, "")} }

// feed sets up n, the operator that receives the table's changes. The node other emits the rows that n looks up.
func (d delayed) feed(n, other *plan.Node) {
	if n.LooksUp = other; d.earlier.table.reportsOldRows() {
		n.Detour = d.detour
	}
}

// rows returns one task's lookup.
func (d delayed) rows(env plan.Env) Lookup {
	return d.earlier.rowsBy(env, (*rowhistory.Rows).First)
}

func (d delayed) detour(name string) *plan.Node {
	t := d.earlier.table
	keys := t.changes.Then("changed-keys", "", t.changes.With(statestore.TypeOf[[]byte]()), func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		empty := &[]byte{}
		return func(r flow.Record) error {
			r.Value, r.Old = empty, nil
			return next(r)
		}
	})
	keys.Keys, keys.Values = t.changes.Keys, serdeconv.Erase(rawBytes)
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
