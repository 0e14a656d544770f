// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

// A snapshot is the sink's state while it applies a source's snapshot to a target table that already has rows. A
// source's snapshot consists of a truncation event, all rows of the source table, and an end event. The target table
// keeps its old rows until the end event. Meanwhile the sink uses a staging table in one of three ways:
//
//   - With a key, the snapshot's rows are upserted as they arrive, and the staging table lists the written keys. The
//     end of the snapshot deletes all other rows.
//   - Without a key, the snapshot's rows go to the staging table, and changes go to both tables. The end replaces the
//     table's rows with the staged ones in one transaction.
//   - If the old rows don't fit the snapshot's columns, the staging table gets the new columns and stands in for the
//     target table: it receives all rows and changes. The end alters the target table and replaces its rows.
type snapshot struct {
	Stage stage `json:"stage"`
	// Shape holds the columns of the truncation event, and later those of the snapshot's first row. Once the table's
	// stored state (tableState) lists these columns too, Shape keeps only the key columns, because that state may have
	// a size limit.
	Shape      *shape          `json:"shape"`
	Incomplete bool            `json:"incomplete,omitempty"` // rows were rejected, so the old rows must stay
	Former     []change.Column `json:"former,omitempty"`     // the target table's columns, during standingIn
}

// A stage says how far a table has been prepared for a snapshot. Nothing is done before the snapshot's first row, for
// two reasons: only a row shows the columns as they are after transforms, and a snapshot whose rows are all rejected
// must not change the table.
type stage int

const (
	announced  stage = iota
	shaped           // the table has the snapshot's columns, or is about to be altered to them
	staging          // the staging table exists, and the target table is still written
	standingIn       // the staging table exists, and is written instead of the target table
)

func (s *snapshot) at(stage stage) bool { return s != nil && s.Stage == stage }

func (s *snapshot) hasStaging() bool { return s.at(staging) || s.at(standingIn) }

// abandonSnapshot forgets the snapshot in progress. If a staging table was standing in, s gets the target table's
// columns back.
func (s *tableState) abandonSnapshot() {
	if s.Snapshot.at(standingIn) {
		s.Columns = s.Snapshot.Former
	}
	s.Snapshot = nil
}

// awaits reports whether the table must be prepared for the snapshot before the ops (parsed records) are written.
func (s *snapshot) awaits(ops []*op) bool {
	return s != nil && !s.hasStaging() && slices.ContainsFunc(ops, (*op).describesRow)
}

func (o *op) describesRow() bool { return o.action == put || o.shape != nil }

func (s *snapshot) keyless() bool { return keyOf(s.Shape.Columns) == nil }

// stagingOf returns t's staging table, with t's column descriptions. The staging table is in the same schema as the
// offsets table.
func (w *writer) stagingOf(t *table) *table {
	n := w.offsets.table.name
	n.table = fmt.Sprintf("millrace_snapshot_%016x", xxhash.Sum64String(w.offsets.connector+"\x00"+t.id))
	staged := w.db.newTable(n)
	staged.description = t.description
	return staged
}

// beginSnapshot returns the snapshot that the truncation event o begins. It returns nil if o begins none or the table
// has no rows to keep; the caller then simply empties the table.
func (w *writer) beginSnapshot(ctx context.Context, tx session, t *table, o *op) (*snapshot, error) {
	if !o.snapshot || o.shape == nil || !t.exists() {
		return nil, nil
	}
	var found *snapshot
	query := w.offsets.statement("SELECT 1 FROM @ WHERE connector = ? AND name = ? AND part = ?", w.offsets.connector, t.id, wholeTable)
	query.add(" AND EXISTS (SELECT 1 FROM ", t.quoted, ")") // EXISTS, because LIMIT is not standard SQL
	err := each(ctx, tx, query.String(), query.args, []any{new(int)}, func() { found = &snapshot{Shape: o.shape} })
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", t.name, err)
	}
	return found, nil
}

// prepare advances a table's snapshot to its next stage.
func (d ddl) prepare(ctx context.Context, e entry, ops []*op) error {
	t, s := d.table, d.table.state.Snapshot
	var next *shape // the shape that the table still needs
	if s.Stage == announced {
		s.Shape = cmp.Or(ops[slices.IndexFunc(ops, (*op).describesRow)].shape, s.Shape)
		next = s.Shape
	}
	switch {
	case d.Snapshots == "truncate":
		return d.empty(ctx, d.tx, t, e, next)
	case next != nil && d.Evolution == "none":
		s.Stage = shaped
	case next != nil && d.canKeepRows(next):
		s.Stage, s.Shape, t.state.Pending = shaped, next.keyOnly(), next
	default:
		if err := d.createStaging(ctx, s); isDataError(err) && d.native { // evolve retries with generic types
			return err
		} else if err != nil {
			return fmt.Errorf("stage the snapshot of table %s: %w (to empty the table instead, set snapshots=truncate)", t.name, asTaskError(err))
		}
	}
	_, err := d.offsets.save(ctx, d.tx, e, t.state)
	return err
}

func (s *shape) keyOnly() *shape {
	return &shape{Connector: s.Connector, Columns: slices.DeleteFunc(slices.Clone(s.Columns), func(c change.Column) bool { return !c.Key })}
}

// canKeepRows reports whether the table can be reshaped without deleting its rows.
func (d ddl) canKeepRows(to *shape) bool {
	old := d.table.state.Columns
	return !rekeys(old, to) && d.table.hasColumns(keyOf(to.Columns)) && !slices.ContainsFunc(old, func(was change.Column) bool {
		is := find(to.Columns, was.Name)
		return is == nil && d.db.retype == nil || is != nil && *is != was
	})
}

// writable returns the non-generated columns for which wanted returns true.
func (t *table) writable(wanted func(*column) bool) []*column {
	return slices.DeleteFunc(slices.Clone(t.columns), func(c *column) bool { return c.generated || !wanted(c) })
}

// named returns the writable columns with these names.
func (t *table) named(names []string) []*column {
	return t.writable(func(c *column) bool {
		return slices.ContainsFunc(names, func(name string) bool { return t.column(name) == c })
	})
}

// hasColumns reports whether every name is a writable column.
func (t *table) hasColumns(names []string) bool { return len(t.named(names)) == len(names) }

// createStaging creates the staging table, and sets the stage to staging or standingIn.
func (d ddl) createStaging(ctx context.Context, s *snapshot) error {
	t, staged := d.table, d.stagingOf(d.table)
	if err := d.run(ctx, "DROP TABLE IF EXISTS "+staged.quoted); err != nil {
		return err
	}
	if s.Stage == announced {
		return d.createStandIn(ctx, s, staged)
	}
	key := keyOf(s.Shape.Columns)
	columns := list(t.named(key), "%s")
	if s.Stage = staging; s.keyless() {
		columns = list(t.writable(func(*column) bool { return true }), "%s")
	} else if !t.hasColumns(key) {
		return fmt.Errorf("it lacks a writable column of the key %q", key)
	}
	statements := []string{"CREATE TABLE " + staged.quoted + " AS SELECT " + columns + " FROM " + t.quoted + " WHERE 1 = 0"}
	if !s.keyless() {
		statements = append(statements, "CREATE INDEX "+d.db.quote(staged.name.table+"_key")+" ON "+staged.quoted+" ("+columns+")")
	}
	for _, statement := range statements {
		if err := d.run(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// growStaging applies the schema change g to the staging table too, if the snapshot has no key. With a key, the staging
// table holds only keys and needs no change.
func (d ddl) growStaging(ctx context.Context, g *schemaChange) error {
	if s := d.table.state.Snapshot; !s.at(staging) || !s.keyless() {
		return nil
	}
	d.table = d.stagingOf(d.table)
	if err := d.db.read(ctx, d.tx, d.table); err != nil {
		return err
	}
	return d.widen(ctx, g)
}

// stage writes the rows or keys of the ops to the staging table. It returns the ops that must also be written to the
// target table.
func (w *writer) stage(ctx context.Context, tx session, t *table, ops []*op) ([]*op, error) {
	s := t.state.Snapshot
	if !s.at(staging) {
		return ops, nil
	}
	b := batch{dialect: w.dialect, tx: tx, table: w.stagingOf(t)}
	if s.keyless() {
		return slices.DeleteFunc(slices.Clone(ops), func(o *op) bool { return o.snapshot }), b.write(ctx, ops)
	}
	var keys []*op
	for _, o := range ops {
		if o.action == put && o.key != nil {
			key := &op{action: put, event: o.event, debezium: o.debezium, shape: o.shape}
			for _, f := range o.key {
				key.row = append(key.row, rows.Field{Name: t.keyName(f.Name), Value: f.Value})
			}
			keys = append(keys, key)
		}
	}
	return ops, b.write(ctx, keys)
}

// endSnapshot records that a partition has reached the end of a snapshot. The last partition to do so removes the old
// rows.
func (w *writer) endSnapshot(ctx context.Context, t *table, o *op) error {
	moved := pendingPositions{}
	at := moved.advancePast(o)
	p, staged := at.Tables[t.id], false
	err := w.exclusively(ctx, t, func(tx session, e entry) error {
		s := t.state.Snapshot
		if s == nil || t.state.Topic != at.name || t.state.Truncation.covers(p.Met, o.time) {
			return moved.save(ctx, tx, w.offsets)
		}
		p.Ended, staged = t.state.Truncation.Hash, s.hasStaging()
		at.Tables[t.id] = p
		if err := moved.save(ctx, tx, w.offsets); err != nil {
			return err
		}
		s.Incomplete = s.Incomplete || !o.snapshot || at.Rejected
		others, err := w.progressOfOthers(ctx, tx, t, o)
		if err != nil {
			return err
		}
		for _, other := range others {
			// Keep the old rows until every partition has reached the snapshot's end event. Ignore a partition that has
			// newer changes than that event: it was added to the topic later, and has no end event.
			if other.Ended != p.Ended && other.Latest <= o.time {
				_, err := w.offsets.save(ctx, tx, e, t.state)
				return err
			}
		}
		if s.at(standingIn) {
			if s.Incomplete && w.Snapshots != "truncate" {
				return fmt.Errorf("rows of the snapshot were rejected, and table %s can't keep its old rows, since its columns or its key have changed: "+
					"to continue without the rejected rows, set snapshots=truncate", t.name)
			}
			// This error makes the caller move the staged rows into the table, and then call endSnapshot again.
			return schemaMismatch{t, []*op{o}}
		}
		return w.removeOldRows(ctx, tx, t, e)
	})
	if err != nil {
		return err
	}
	moved.committed()
	return w.finishDDL(ctx, t, staged)
}

// removeOldRows deletes the rows that the snapshot did not have, and clears the snapshot state.
func (w *writer) removeOldRows(ctx context.Context, tx session, t *table, e entry) error {
	s, staged := t.state.Snapshot, w.stagingOf(t)
	var statements []string
	switch {
	case s.Incomplete:
		w.task.Log.Warn("rows of the snapshot were rejected, so the table keeps its old rows until a snapshot is complete", "table", t.id)
	case s.Stage == announced: // the snapshot had no rows
		return w.empty(ctx, tx, t, e, s.Shape)
	case s.Stage == shaped:
		return w.empty(ctx, tx, t, e, nil)
	case s.keyless():
		var names []string
		for _, c := range slices.Concat(s.Shape.Columns, t.state.Columns) {
			names = append(names, c.Name, c.Name+digitsSuffix)
		}
		statements = w.db.replacing(t, staged, list(t.named(names), "%s"))
	default:
		var equal []string
		for _, c := range t.named(keyOf(s.Shape.Columns)) {
			equal = append(equal, t.quoted+"."+c.quoted+" = staged."+c.quoted)
		}
		statements = []string{"DELETE FROM " + t.quoted + " WHERE NOT EXISTS (SELECT 1 FROM " + staged.quoted + " staged WHERE " + strings.Join(equal, " AND ") + ")"}
	}
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("end the snapshot of table %s: %w", t.name, w.db.classify(err))
		}
	}
	t.state.Snapshot = nil
	_, err := w.offsets.save(ctx, tx, e, t.state)
	return err
}

// replacing returns the statements that replace a table's rows with the staged ones.
func (d *dialect) replacing(t, staged *table, columns string) []string {
	return []string{
		"DELETE FROM " + t.quoted,
		"INSERT INTO " + t.quoted + " (" + columns + ")" + d.overriding + " SELECT " + columns + " FROM " + staged.quoted,
	}
}

// finishDDL runs the DDL that is due after a truncation or a snapshot's end has been committed. The flag staged means
// that there was a staging table before the commit. If a crash leaves the staging table behind, the next snapshot drops
// it.
func (w *writer) finishDDL(ctx context.Context, t *table, staged bool) error {
	if staged && !t.state.Snapshot.hasStaging() {
		if err := w.exclusively(ctx, t, func(tx session, _ entry) error {
			if t.state.Snapshot.hasStaging() { // another task has begun the next snapshot
				return nil
			}
			_, err := tx.ExecContext(ctx, "DROP TABLE IF EXISTS "+w.stagingOf(t).quoted)
			return err
		}); err != nil {
			return fmt.Errorf("drop the staging table of %s: %w", t.name, err)
		}
	}
	if t.state.Pending == nil {
		return nil
	}
	return w.evolve(ctx, t, nil)
}
