// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

// A schemaChange lists the changes that a target table needs before some records can be written. It covers both the
// table's columns and its state, which is stored in the offsets table.
type schemaChange struct {
	table *table
	state tableState // the new state
	noted bool       // state has a new Topic or Shared value
	// wanted holds the columns to add or widen, and existing columns that the state does not list yet.
	wanted shape
	// inexact lists the SQLite columns that need a second column for the exact digits of numbers; see digitsSuffix.
	inexact []*column
}

func (g *schemaChange) needed() bool {
	return g.noted || g.state.Pending != nil || len(g.wanted.Columns) > 0 || len(g.inexact) > 0
}

func (w *writer) schemaChangeFor(t *table, ops []*op) (*schemaChange, error) {
	g := &schemaChange{table: t, state: t.state}
	objects := slices.ContainsFunc(ops, func(o *op) bool { return o.action == put && !o.scalar })
	var declared *shape
	for _, o := range ops {
		g.note(o.from.name)
		if w.Evolution != "none" && t.doubles {
			g.split(o)
		}
		switch {
		case o.action != put && !t.exists():
		case w.Evolution == "none" && !t.exists():
			return nil, fmt.Errorf("there is no table %s, and schema.evolution is none", t.name)
		case w.Evolution == "none":
		case o.shape != nil:
			if o.shape != declared {
				declared = o.shape
				g.declare(declared)
			}
		// A value that is not a JSON object gets a column only in a new table, and only if no value is an object.
		case o.action == put && (!o.scalar || !objects && !t.exists()):
			g.infer(o)
		}
	}
	return g, g.complete(w.dialect)
}

// note records that a topic writes to the table.
func (g *schemaChange) note(topic string) {
	switch {
	case g.state.Topic == "":
		g.state.Topic, g.noted = topic, true
	case g.state.Topic != topic && !g.state.Shared:
		g.state.Shared, g.noted = true, true
	}
}

func (g *schemaChange) declare(s *shape) {
	g.wanted.Connector = s.Connector
	for _, c := range s.Columns {
		if (g.table.column(c.Name) == nil || find(g.state.Columns, c.Name) == nil) && find(g.wanted.Columns, c.Name) == nil {
			g.wanted.Columns = append(g.wanted.Columns, c)
		}
	}
}

func (g *schemaChange) infer(o *op) {
	first := !g.table.exists() && len(g.wanted.Columns) == 0
	for _, f := range o.key {
		// If the key field is also in the record's value, infer the type from there. The record's key may be only text.
		name := g.table.keyName(f.Name)
		if inValue := o.row.Get(name); inValue != nil {
			f.Value = inValue
		}
		g.inferField(o, rows.Field{Name: name, Value: f.Value})
	}
	if first {
		for i := range g.wanted.Columns {
			g.wanted.Columns[i].Key = true
		}
	}
	for _, f := range o.row {
		g.inferField(o, f)
	}
}

func (g *schemaChange) inferField(o *op, f rows.Field) {
	name, typ := f.Name, change.Type("")
	if c := g.table.columnOf(o, f.Name); c != nil {
		// Widen only a column that the sink itself inferred to be an integer.
		if c.kind != change.Int || f.Value.Kind() != '0' || numberType(f.Value) == change.Int {
			return
		}
		if own := find(g.state.Columns, c.name); own == nil || own.Native != "" {
			return
		}
		name, typ = c.name, change.Decimal
	}
	wanted := g.want(name)
	wanted.Type = wider(wanted.Type, wider(typ, typeOf(f.Value)))
}

func (g *schemaChange) want(name string) *change.Column {
	if c := find(g.wanted.Columns, name); c != nil {
		return c
	}
	for i, c := range g.wanted.Columns {
		if g.table.folds && foldASCII(c.Name) == foldASCII(name) {
			return &g.wanted.Columns[i]
		}
	}
	g.wanted.Columns = append(g.wanted.Columns, change.Column{Name: name})
	return &g.wanted.Columns[len(g.wanted.Columns)-1]
}

// complete validates the wanted columns and adds them to the state. A field whose values have all been null gets no
// column yet.
func (g *schemaChange) complete(d *dialect) error {
	if !g.table.exists() && slices.ContainsFunc(g.wanted.Columns, func(c change.Column) bool { return c.Key && c.Type == "" }) {
		return errNullKey
	}
	g.wanted.Columns = slices.DeleteFunc(g.wanted.Columns, func(c change.Column) bool { return c.Type == "" })
	if len(g.wanted.Columns) == 0 {
		return nil
	}
	for i, c := range g.wanted.Columns {
		if err := d.checkName(c.Name); err != nil {
			return err
		}
		// A column that is added to an existing table is never part of the key. Only a truncation event changes the
		// primary key.
		if g.table.exists() && g.table.column(c.Name) == nil {
			g.wanted.Columns[i].Key = false
		}
	}
	kept := slices.DeleteFunc(slices.Clone(g.state.Columns), func(c change.Column) bool {
		return !g.table.exists() || find(g.wanted.Columns, c.Name) != nil
	})
	g.state.Columns = append(kept, g.wanted.Columns...)
	return nil
}

func find(columns []change.Column, name string) *change.Column {
	for i := range columns {
		if columns[i].Name == name {
			return &columns[i]
		}
	}
	return nil
}
