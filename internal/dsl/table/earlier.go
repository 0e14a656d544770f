// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/dsl/rowhistory"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// EarlierRows lets one operator look up a table that may run ahead of it in event time. A lookup returns the row as it
// was at the current record's turn, which is the record's position in event-time order.
type EarlierRows struct {
	table *Table
	name  string

	// joined is set if the earlier rows are computed from those of other tables.
	joined func(plan.Env) Lookup
	// These are set if the earlier rows have a store of their own.
	store  *plan.Store
	keys   serdecore.Untyped
	values serdecore.Untyped
}

// EarlierRowsOf returns the earlier rows of t for one operator. If they need a store, it is <name>-earlier-rows. An
// empty name means the name of the table's store.
func EarlierRowsOf(t *Table, name string) *EarlierRows {
	return &EarlierRows{table: t, name: name}
}

// reportsOldRows reports whether the table emits each change at once, with the row that the change replaced.
func (t *Table) reportsOldRows() bool { return t.rows != nil && !t.emitsLate && !t.oldUnreliable }

// ReadBy declares n as the operator that reads the rows.
func (e *EarlierRows) ReadBy(n *plan.Node) {
	t := e.table
	switch n.LooksUp = t.changes.Node; {
	case (t.oldUnreliable || t.emitsLate) && t.earlierRows != nil:
		n.KeepEarlier = func() { e.joined = t.earlierRows(n) }
	case t.reportsOldRows() && (t.history == nil || n.Lookup == nil):
		n.KeepEarlier = func() { e.keep(n, false) }
	}
}

// A rowsFor makes a table keep its earlier rows for the operator reader, and returns the lookup of those rows.
type rowsFor = func(reader *plan.Node) func(plan.Env) Lookup

// earlierRowsFor is the rowsFor of t. If t cannot provide earlier rows, the lookup returns its present rows.
func earlierRowsFor(t *Table, reader *plan.Node) func(plan.Env) Lookup {
	if t.earlierRows != nil {
		return t.earlierRows(reader)
	}
	e := EarlierRowsOf(t, "")
	if t.reportsOldRows() {
		e.keep(reader, false)
	}
	return e.Rows
}

// Kept reports whether the table runs ahead, so that earlier rows are kept. Call it once the topology is built.
func (e *EarlierRows) Kept() bool { return e.store != nil }

// keep adds the store, and an operator that writes each replaced row to it. The flag delayed says that the reader
// belongs to a [delayed] input of a table join.
func (e *EarlierRows) keep(reader *plan.Node, delayed bool) {
	keeper := e.addStore(reader, delayed)
	e.table.old.require()
	out := e.table.changes.Then("keep-earlier", "", e.table.changes.Types, func(env plan.Env, _ *plan.Node, _ flow.Entry) flow.Entry {
		return keeper(env)
	}, e.store)
	out.Node.Site, out.Node.IgnoresOrder = reader.Site, true
}

// addStore adds the store. It returns a function that builds, for one task, the entry that records the table's changes
// there.
func (e *EarlierRows) addStore(reader *plan.Node, delayed bool) func(plan.Env) flow.Entry {
	t, g := e.table, plan.GraphOf(e.table.changes.T)
	name := g.FreeName(cmp.Or(e.name, t.stores[0].Name) + "-earlier-rows")
	what := fmt.Sprintf("store %q", name)
	e.keys, e.values = t.changes.KeySerde(what), flow.Values(t.changes.T, t.values, t.changes.Value, what)
	e.store = g.AddStore(rowhistory.Store(name, reader.Site, e.keys.Suffix))
	reader.Stores = append(slices.Clip(reader.Stores), e.store)
	if t.expiry != nil {
		t.expiry.watched = true
	}
	return func(env plan.Env) flow.Entry {
		rows, key := rowhistory.Open(env.Store(name)), []byte(nil)
		add := rows.Append
		if !delayed {
			add = rows.Add
			env.AfterTurns(reader, rows.Sweep)
		}
		var timestamp *int64
		if t.expiry != nil {
			timestamp = env.Observed(t.expiry.node)
		}
		return func(r flow.Record) (err error) {
			change := env.AppendTurn(nil)
			switch {
			case change != nil:
			case delayed:
				change = make([]byte, plan.TurnBytes)
			default:
				return nil
			}
			if key, err = e.keys.Append(key[:0], r.Key); err != nil {
				return err
			}
			if change, err = rowcodec.AppendAt(change, &e.values, r.Old); err != nil {
				return err
			}
			if timestamp != nil && r.Old != nil {
				change = binary.AppendVarint(change, *timestamp)
			}
			return add(key, change, r.Timestamp)
		}
	}
}

var errEarlierRow = fmt.Errorf("earlier row of a table: %w", statestore.ErrDamaged)

// Rows returns one task's lookup. If earlier rows are kept, it returns timestamps only for a table whose rows expire.
func (e *EarlierRows) Rows(env plan.Env) Lookup {
	if e.joined != nil {
		return e.joined(env)
	}
	return e.rowsAt(env, env.AppendTurn)
}

// AsOf is Rows for a stream-table join n. A record sees the version that was valid at its timestamp, and no expired
// row.
func (e *EarlierRows) AsOf(env plan.Env, n *plan.Node) AsOf {
	if e.table.asOf != nil && !e.Kept() && e.joined == nil {
		return e.table.asOf(env)
	}
	rows, life, instant := e.Rows(env), e.table.expiry, env.Watermark(n).At
	return func(key any, at int64) (any, error) {
		row, timestamp, err := rows(key)
		if life != nil && timestamp+life.ms <= max(instant.Time, at) { // not by stream time, which runs ahead with the table
			row = nil
		}
		return row, err
	}
}

// presentRows is like Rows, but returns the present rows. Looking a key up also discards the key's earlier rows.
func (e *EarlierRows) presentRows(env plan.Env) Lookup {
	return e.rowsAt(env, func([]byte) []byte { return nil })
}

func (e *EarlierRows) rowsAt(env plan.Env, appendTurn func([]byte) []byte) Lookup {
	var turn []byte
	return e.rowsBy(env, func(rows *rowhistory.Rows, key []byte) ([]byte, error) {
		turn = appendTurn(turn[:0])
		return rows.At(key, turn, max(env.StreamTime(), 0))
	})
}

// rowsBy returns a lookup in which the function find chooses the earlier row, or returns nil for the present row.
func (e *EarlierRows) rowsBy(env plan.Env, find func(rows *rowhistory.Rows, key []byte) ([]byte, error)) Lookup {
	present := e.table.rows(env)
	if !e.Kept() {
		return present
	}
	rows, place := rowhistory.Open(env.Store(e.store.Name)), e.table.changes.Value.New()
	var encoded []byte
	return func(key any) (row any, timestamp int64, err error) {
		if encoded, err = e.keys.Append(encoded[:0], key); err != nil {
			return row, 0, err
		}
		was, err := find(rows, encoded)
		switch {
		case err != nil:
			return row, 0, err
		case was == nil:
			if row, timestamp, err = present(key); e.table.expiry == nil {
				timestamp = 0
			}
			return row, timestamp, err
		}
		in := rowcodec.Reader{Rest: was, Damaged: errEarlierRow}
		value, ok := in.Encoded()
		if err = in.Err; ok {
			row, err = place, e.values.Decode(place, value)
		}
		timestamp, _ = binary.Varint(in.Rest)
		return row, timestamp, err
	}
}
