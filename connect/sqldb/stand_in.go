// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect/change"
)

// The target table's old rows may not fit the columns of a source's snapshot. A staging table then "stands in" for the
// target table: it receives all rows until the snapshot ends. The sink then alters (reshapes) the target table and
// replaces its rows with the staged ones.

// createStandIn creates a staging table with the types that the table will have once it is reshaped.
func (d ddl) createStandIn(ctx context.Context, s *snapshot, staged *table) error {
	t, to, kept := d.table, s.Shape, map[string]string{}
	for _, c := range to.Columns {
		if has := t.column(c.Name); has != nil && d.native && d.db.retype != nil && !retyped(t.state.Columns, to, c) {
			kept[c.Name] = has.declared // keep the existing type, which the user may have chosen
		}
	}
	s.Stage, s.Shape, s.Former, t.state.Columns = standingIn, to.keyOnly(), t.state.Columns, to.Columns
	d.table = staged
	return d.create(ctx, to, kept)
}

// swap ends a snapshot whose staging table stands in. It reshapes the target table and copies the staged rows into it,
// normally in one transaction. If the database commits DDL implicitly, one call of swap reshapes the table and a second
// call copies the rows.
func (d ddl) swap(ctx context.Context, e entry) (err error) {
	staged, state := d.table, &d.table.state
	d.table = d.db.newTable(staged.name)
	if err := d.db.read(ctx, d.tx, d.table); err != nil {
		return err
	}
	missing := func(c change.Column) bool { return d.table.column(c.Name) == nil }
	if s := state.Snapshot; !slices.Equal(s.Former, state.Columns) || slices.ContainsFunc(state.Columns, missing) {
		if err := d.reshapeWithRows(ctx, s.Former, &shape{Connector: s.Shape.Connector, Columns: state.Columns}); err != nil {
			return err
		}
		s.Former = state.Columns
		if e, err = d.offsets.save(ctx, d.tx, e, state); err != nil || d.db.guardDDL != nil {
			return err
		}
	}
	if err := d.addDigitsOf(ctx, staged); err != nil {
		return err
	}
	columns := staged.writable(func(c *column) bool { return d.table.column(c.name) == nil || !d.table.column(c.name).generated })
	for _, statement := range d.db.replacing(d.table, staged, list(columns, "%s")) {
		if _, err := d.tx.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("copy the staged rows: %w", err)
		}
	}
	state.Snapshot = nil
	_, err = d.offsets.save(ctx, d.tx, e, state)
	return err
}

// reshapeWithRows reshapes a table whose rows are about to be replaced. It normally deletes the rows first. But if the
// database commits DDL implicitly, readers would then see an empty table, so reshapeWithRows keeps the rows and lets
// the database convert them.
//
// Renaming the staging table into place would not work. Triggers and foreign keys would stay with the old table, and
// the sink's database user may not even be able to see them.
func (d ddl) reshapeWithRows(ctx context.Context, old []change.Column, to *shape) error {
	if d.db.guardDDL != nil {
		err := d.reshape(ctx, old, to)
		if err == nil || !mysqlRowError(err) {
			return err
		}
		if d.Snapshots != "truncate" {
			return fmt.Errorf("its old rows don't fit the new type or key: %w (to empty the table until the new rows are copied, set snapshots=truncate)", asTaskError(err))
		}
	}
	if d.table.exists() {
		if err := d.run(ctx, "DELETE FROM "+d.table.quoted); err != nil {
			return err
		}
	}
	return d.reshape(ctx, old, to)
}

// addDigitsOf adds to the target table any columns for exact digits that the staging table has; see digitsSuffix.
func (d ddl) addDigitsOf(ctx context.Context, staged *table) error {
	if !staged.doubles {
		return nil
	}
	if err := d.db.read(ctx, d.tx, d.table); err != nil {
		return err
	}
	return d.addDigitsTo(ctx, d.table, staged.writable(func(c *column) bool { return c.digits != nil && d.table.column(c.digits.name) == nil }))
}
