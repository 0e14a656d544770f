// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect/change"
)

// A ddl alters a target table. Its transaction must have locked the connector's other tasks out of that table. Every
// operation is safe to repeat after a crash.
type ddl struct {
	*writer
	tx     session
	table  *table
	native bool // the source's native column types may be used
}

// grow creates the table, or adds and widens columns, as the ops (parsed records) require. It first saves the new
// columns in the table's state, and then runs the DDL. MySQL commits DDL at once, so in the opposite order a crash
// could leave a column that the state does not list.
func (d ddl) grow(ctx context.Context, e entry, ops []*op) error {
	g, err := d.schemaChangeFor(d.table, ops)
	if err != nil || !g.needed() {
		return err
	}
	if err := d.addDigits(ctx, g.inexact); err != nil {
		return err
	}
	if _, err := d.offsets.save(ctx, d.tx, e, g.state); err != nil || len(g.wanted.Columns) == 0 {
		return err
	}
	if !d.table.exists() {
		return d.create(ctx, &g.wanted, nil)
	}
	if err := d.growStaging(ctx, g); err != nil {
		return err
	}
	return d.widen(ctx, g)
}

func (d ddl) widen(ctx context.Context, g *schemaChange) error {
	var clauses []string
	for _, c := range g.wanted.Columns {
		has := d.table.column(c.Name)
		switch {
		case has == nil:
			definition, err := d.define(ctx, &g.wanted, c)
			if err != nil {
				return err
			}
			clauses = append(clauses, "ADD "+definition)
		case has.kind == change.Int && c.Type == change.Decimal && c.Native == "" && d.db.retype != nil:
			clauses = append(clauses, d.db.retype(has, d.db.columnType(c, 1), slices.Contains(d.table.primary, has), false))
		}
	}
	return d.alter(ctx, clauses)
}

// applyPending alters the table to the new columns that a truncation event or a snapshot has announced. They are stored
// in tableState.Pending.
func (d ddl) applyPending(ctx context.Context, e entry) error {
	state := d.table.state
	if err := d.reshape(ctx, state.Columns, state.Pending); err != nil {
		return err
	}
	state.Columns, state.Pending = state.Pending.Columns, nil
	_, err := d.offsets.save(ctx, d.tx, e, state)
	return err
}

// reshape alters the table to match a changed source table. The parameter old holds the source's previous columns, and
// to.Columns its new ones. Columns that the source never had stay as they are.
func (d ddl) reshape(ctx context.Context, old []change.Column, to *shape) error {
	t := d.table
	if !t.exists() {
		return d.create(ctx, to, nil)
	}
	changed := slices.ContainsFunc(old, func(c change.Column) bool { return !slices.Contains(to.Columns, c) })
	rekeyed := rekeys(old, to)
	if (changed || rekeyed) && d.db.retype == nil {
		if err := d.run(ctx, "DROP TABLE "+t.quoted); err != nil {
			return err
		}
		return d.create(ctx, to, nil)
	}
	var clauses []string
	if rekeyed && t.primary != nil {
		clauses = append(clauses, d.db.dropKey(t))
	}
	columns, err := d.reshapeColumns(ctx, old, to, rekeyed)
	if err != nil {
		return err
	}
	if clauses = append(clauses, columns...); rekeyed && keyOf(to.Columns) != nil {
		clauses = append(clauses, "ADD "+d.primaryKey(to))
	}
	return d.alter(ctx, clauses)
}

func (d ddl) reshapeColumns(ctx context.Context, old []change.Column, to *shape, rekeyed bool) (clauses []string, err error) {
	var dropped []*column
	for _, c := range old {
		if has := d.table.column(c.Name); has != nil && find(to.Columns, c.Name) == nil {
			clauses, dropped = append(clauses, "DROP COLUMN "+has.quoted), append(dropped, has)
		}
	}
	for _, c := range to.Columns {
		typ, err := d.typeOf(ctx, to, c)
		if err != nil {
			return nil, err
		}
		switch has := d.table.column(c.Name); {
		case has == nil || slices.Contains(dropped, has):
			clauses = append(clauses, "ADD "+d.db.quote(c.Name)+" "+typ+d.db.nullability(c.Key && rekeyed))
		case retyped(old, to, c):
			clauses = append(clauses, d.db.retype(has, typ, c.Key, true))
		}
	}
	return clauses, nil
}

// rekeys reports whether the old and the new columns have different keys.
func rekeys(old []change.Column, to *shape) bool {
	return len(old) > 0 && !slices.Equal(keyOf(old), keyOf(to.Columns))
}

// retyped reports whether the new column c needs a different type than the old column of the same name.
func retyped(old []change.Column, to *shape, c change.Column) bool {
	was := find(old, c.Name)
	return was != nil && (*was != c || c.Key && rekeys(old, to)) // a key column's size may depend on the number of key columns
}

// create creates the table. The map types, which may be nil, overrides the types of the columns that it names.
func (d ddl) create(ctx context.Context, s *shape, types map[string]string) error {
	var definitions []string
	for _, c := range s.Columns {
		definition, err := d.define(ctx, s, c)
		if err != nil {
			return err
		}
		if typ, ok := types[c.Name]; ok {
			definition = d.db.quote(c.Name) + " " + typ + d.db.nullability(c.Key)
		}
		definitions = append(definitions, definition)
	}
	if keyOf(s.Columns) != nil {
		definitions = append(definitions, d.primaryKey(s))
	}
	err := d.run(ctx, "CREATE TABLE "+d.table.quoted+" ("+strings.Join(definitions, ", ")+")"+d.db.tableSuffix)
	if err != nil && d.table.probeErr != nil {
		return errors.Join(err, d.table.probeErr)
	}
	return err
}

func (d ddl) define(ctx context.Context, s *shape, c change.Column) (string, error) {
	typ, err := d.typeOf(ctx, s, c)
	return d.db.quote(c.Name) + " " + typ + d.db.nullability(c.Key), err
}

func (d ddl) typeOf(ctx context.Context, s *shape, c change.Column) (string, error) {
	if d.native && d.db.native != nil {
		if known, err := d.db.native(ctx, d.tx, s.Connector, c); known || err != nil {
			return c.Native, d.db.classify(err)
		}
	}
	return d.db.columnType(c, max(1, len(keyOf(s.Columns)))), nil
}

func (d ddl) primaryKey(s *shape) string {
	names := keyOf(s.Columns)
	for i := range names {
		names[i] = d.db.quote(names[i])
	}
	return "PRIMARY KEY (" + strings.Join(names, ", ") + ")"
}

// alter runs clauses of ALTER TABLE, in one statement if the dialect can.
func (d ddl) alter(ctx context.Context, clauses []string) error {
	if len(clauses) > 0 && d.db.retype != nil {
		clauses = []string{strings.Join(clauses, ", ")}
	}
	for _, clause := range clauses {
		if err := d.run(ctx, "ALTER TABLE "+d.table.quoted+" "+clause); err != nil {
			return err
		}
	}
	return nil
}

func (d ddl) run(ctx context.Context, statement string) error {
	if _, err := d.tx.ExecContext(ctx, statement); err != nil {
		err = fmt.Errorf("%.300s: %w", statement, err)
		// Do not blame a record for this constraint violation. In PostgreSQL it means that a concurrent CREATE has
		// clashed with this one in the system catalog.
		if strings.HasPrefix(sqlState(err), "23") {
			return err
		}
		return d.db.classify(err)
	}
	d.task.Log.Info("changing the table", "statement", statement)
	return nil
}

func keyOf(columns []change.Column) (names []string) {
	for _, c := range columns {
		if c.Key {
			names = append(names, c.Name)
		}
	}
	return names
}
