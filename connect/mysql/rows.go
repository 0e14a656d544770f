// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"fmt"
	"math/bits"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/millrace/millrace/connect/change"
)

// applyRows sends the rows of a rows event. It skips them if a past or scheduled snapshot of the table covers them.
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

// ready returns the table named n, with a definition that matches m. The table map m is the log event that lists the
// column types of the following rows. ready returns nil if the table's rows are to be skipped.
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

// concerns reports whether the current transaction must be applied to t. It must not if a snapshot of t already
// includes the transaction, or if a new snapshot is due.
func (r *reader) concerns(t *table) bool { return t.State != due && !r.at.before(t.Since) }

func (r *reader) sendRows(t *table, s step) error {
	e := s.rows
	// Without the bitmap, the library builds no map of signedness for each row. The table's fields know it anyway.
	e.Table.SignednessBitmap = nil
	if err := e.DecodeData(0, s.data); err != nil {
		return fmt.Errorf("%.120s", err.Error()) // cut the text short: the rest is the event's data
	}
	rows := e.Rows
	e.Rows, e.SkippedColumns = nil, nil // free the rows: the event is kept until its transaction is done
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
