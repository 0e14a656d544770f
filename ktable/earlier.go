// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/earlier"
	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/packed"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// EarlierRows looks up the rows of a table as they were at the turn of the record in hand, also if the table runs ahead of
// the operator. It is for the DSL packages of this module.
type EarlierRows[K, V any] struct {
	table *KTable[K, V]
	name  string

	// Once they are kept:
	store  *plan.Store
	keys   serde.Serde[K]
	values serde.Serde[V]
}

// EarlierRowsOf returns those of a table for one operator. If they have to be kept, they are in the store <name>-earlier-rows.
// The default name is that of the table's store.
func EarlierRowsOf[K, V any](t *KTable[K, V], name string) *EarlierRows[K, V] {
	return &EarlierRows[K, V]{table: t, name: name}
}

// ReadBy names the operator. The earlier rows of a table are not known if its changes do not tell them.
func (e *EarlierRows[K, V]) ReadBy(n *plan.Node) {
	if t := e.table; t.rows != nil && !t.lags && !t.vague && (t.asOf == nil || n.Lookup == nil) {
		n.Earlier = &plan.EarlierRows{Table: t.changes.Node, Keep: func() { e.keep(n) }}
	}
}

// Kept reports whether the table runs ahead of the operator. It is known once the topology is built.
func (e *EarlierRows[K, V]) Kept() bool { return e.store != nil }

func (e *EarlierRows[K, V]) keep(reader *plan.Node) {
	t, g := e.table, e.table.changes.T.Graph()
	name := g.FreeName(cmp.Or(e.name, t.stores[0].Name) + "-earlier-rows")
	what := fmt.Sprintf("store %q", name)
	e.keys, e.values = flow.KeySerde(t.changes, what), flow.Values(t.changes.T, t.values, what)
	e.store = g.AddStore(earlier.Store(name, reader.Site, e.keys.Suffix))
	t.old.require()
	out := flow.Then(t.changes, "keep-earlier", "", func(env plan.Env, _ *plan.Node, _ flow.Next[K, V]) flow.Next[K, flow.Change[V]] {
		rows, key := earlier.Open(env.Store(name)), []byte(nil)
		env.AfterTurns(reader, rows.Sweep)
		return func(r processor.Record[K, flow.Change[V]]) (err error) {
			change := env.AppendTurn(nil)
			if change == nil {
				return nil
			}
			if key, err = e.keys.Append(key[:0], r.Key); err != nil {
				return err
			}
			if change, err = packed.AppendValue(change, e.values, r.Value.Old); err != nil {
				return err
			}
			return rows.Add(key, change, r.Timestamp)
		}
	}, e.store)
	out.Node.Site, out.Node.IgnoresOrder = reader.Site, true
	reader.Stores = append(slices.Clip(reader.Stores), e.store)
}

var errEarlierRow = fmt.Errorf("earlier row of a table: %w", state.ErrDamaged)

// Rows returns the lookup of a task. The timestamps of earlier rows are 0.
func (e *EarlierRows[K, V]) Rows(env plan.Env) Rows[K, V] { return e.rowsAt(env, env.AppendTurn) }

// presentRows is Rows for the present ones. After it, no lookup of that key finds an earlier one.
func (e *EarlierRows[K, V]) presentRows(env plan.Env) Rows[K, V] {
	return e.rowsAt(env, func([]byte) []byte { return nil })
}

func (e *EarlierRows[K, V]) rowsAt(env plan.Env, appendTurn func([]byte) []byte) Rows[K, V] {
	present := e.table.rows(env)
	if !e.Kept() {
		return present
	}
	rows := earlier.Open(env.Store(e.store.Name))
	var encoded, turn []byte
	return func(key K) (row opt.V[V], _ int64, err error) {
		if encoded, err = e.keys.Append(encoded[:0], key); err != nil {
			return row, 0, err
		}
		turn = appendTurn(turn[:0])
		was, err := rows.At(encoded, turn, max(env.StreamTime(), 0))
		switch {
		case err != nil:
			return row, 0, err
		case was == nil:
			return present(key)
		}
		row, err = packed.Value(&packed.Reader{Rest: was, Damaged: errEarlierRow}, e.values)
		return row, 0, err
	}
}
