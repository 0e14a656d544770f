// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"fmt"
	"math/bits"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/millrace/millrace/connect/change"
)

// applyRows sends the rows of an event, unless a snapshot has them or will have them.
func (r *reader) applyRows(ctx context.Context, s step) error {
	n := r.nameIn(s)
	t, err := r.ready(ctx, n, s.rows.Table)
	switch {
	case err != nil || t == nil:
	case s.partial || !isFull(s.rows.ColumnBitmap1, len(t.fields)) || s.rows.ColumnBitmap2 != nil && !isFull(s.rows.ColumnBitmap2, len(t.fields)):
		err = r.scheduleSnapshots("a session has logged parts of rows: it needs binlog_row_image=FULL and no binlog_row_value_options", n)
	default:
		err = r.sendRows(t, s)
	}
	if err != nil {
		return fmt.Errorf("rows of %v at %v: %w", n, r.at.point, err)
	}
	return nil
}

// isFull reports whether the first count bits of a bitmap are set.
func isFull(bitmap []byte, count int) bool {
	for i, b := range bitmap {
		if bits.TrailingZeros8(^b) < min(8, count-8*i) {
			return false
		}
	}
	return true
}

// ready returns table n with a definition that matches the table map, or nil if its rows are skipped.
func (r *reader) ready(ctx context.Context, n name, m *replication.TableMapEvent) (*table, error) {
	if r.tables[n] == nil {
		if !r.filter.has(n) {
			return nil, nil
		}
		if err := r.track(n); err != nil {
			return nil, err
		}
	}
	t := r.tables[n]
	if !r.concerns(t) || t.State == rowless {
		return nil, nil
	}
	if t.checked == m && t.State == following {
		return t, nil
	}
	if t.State != following || !t.fits(m) {
		if err := r.resolve(ctx, t, m); err != nil || t.State != following {
			return nil, err
		}
	}
	t.checked = m
	return t, r.relabel(t, m)
}

// concerns reports whether the current transaction applies to t, because no snapshot covers it.
func (r *reader) concerns(t *table) bool { return t.State != due && !r.at.before(t.Since) }

func (r *reader) sendRows(t *table, s step) error {
	e := s.rows
	e.Table.SignednessBitmap = nil // the fields know the signedness, and the library would build a map for each row
	if err := e.DecodeData(0, s.data); err != nil {
		return fmt.Errorf("%.120s", err.Error()) // the rest of the text is the event's data
	}
	rows := e.Rows
	e.Rows, e.SkippedColumns = nil, nil // the event lives as long as its transaction
	for i, values := range rows {
		row := &r.after
		updates := e.Type() == replication.EnumRowsEventTypeUpdate
		if updates && i%2 == 0 {
			row = &r.before
		}
		err := t.fill(row, values)
		switch {
		case err != nil || row == &r.before:
		case updates:
			err = r.encoder.Update(t.events, &r.before, row)
		case e.Type() == replication.EnumRowsEventTypeInsert:
			err = r.encoder.Create(t.events, row)
		default:
			err = r.encoder.Delete(t.events, row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *table) fill(row *change.Row, values []any) error {
	row.Reset()
	for i := range t.fields {
		if t.fields[i].excluded {
			continue
		}
		if err := t.fields[i].addLogged(row, values[i]); err != nil {
			return fmt.Errorf("column %s: %w", quote(t.fields[i].name), err)
		}
	}
	return nil
}
