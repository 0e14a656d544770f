// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-mysql-org/go-mysql/replication"
)

// applyStatement handles a statement in the binary log that affects tables, such as ALTER TABLE or TRUNCATE.
func (r *reader) applyStatement(ctx context.Context, s statement) error {
	names := s.tables
	switch {
	case s.verb == incident:
		return r.scheduleSnapshots("the server has logged an incident: its binary log lacks changes", r.names()...)
	case s.verb == write:
		return r.scheduleSnapshots("a session has logged a statement in place of rows: it needs binlog_format=ROW", names...)
	case s.verb == drop && names[0].Table == "":
		names = slices.DeleteFunc(r.names(), func(n name) bool { return n.Database != s.tables[0].Database })
	}
	if s.verb == redefine && slices.ContainsFunc(names, r.wants) {
		if err := r.checkColumns(); err != nil {
			return err
		}
	}
	for _, n := range names {
		if t := r.tables[n]; t == nil && !r.filter.has(n) || t != nil && !r.concerns(t) {
			continue
		}
		if err := r.applyTo(ctx, n, s.verb); err != nil {
			return fmt.Errorf("table %v at %v: %w", n, r.at.point, err)
		}
	}
	return nil
}

func (r *reader) applyTo(ctx context.Context, n name, v verb) error {
	t := r.tables[n]
	next := altered
	switch {
	case v == drop && t == nil:
		return nil
	case v == drop:
		if err := r.sendDropped(t); err != nil {
			return err
		}
		return r.forget(n)
	case (v == redefine || v == amend && t == nil) && r.snapshotsAltered():
		r.pending = true
		return r.put(due, n)
	case v == create, v == createIfMissing && t == nil && !slices.Contains(r.listed, n), t != nil && t.State == created:
		next = created
	case v == redefine, v == amend:
	case t == nil:
		return r.track(n)
	case v == truncate:
		return r.encoder.Truncate(t.events)
	default:
		return nil
	}
	if err := r.put(next, n); err != nil {
		return err
	}
	return r.resolve(ctx, r.tables[n], nil)
}

// track starts to capture a table that appears in the log without its CREATE statement.
func (r *reader) track(n name) error {
	if r.changesOnly() {
		return r.put(altered, n)
	}
	r.pending = true
	return r.put(due, n)
}

// sendDropped reports that a table is gone, by sending a truncation without columns.
func (r *reader) sendDropped(t *table) error {
	known := len(t.Columns) > 0
	if err := r.adopt(t, definition{}); err != nil || !known {
		return err
	}
	return r.encoder.Truncate(t.events)
}

// scheduleSnapshots schedules snapshots of tables whose changes can't be read from the log.
func (r *reader) scheduleSnapshots(cause string, names ...name) error {
	for _, n := range names {
		if t := r.tables[n]; t != nil && r.concerns(t) {
			r.log.Warn("the table needs a new snapshot", "table", n, "cause", cause, "at", r.at.point)
			r.pending = true
			if err := r.set(t, due); err != nil {
				return err
			}
		}
	}
	return nil
}

// accept validates and adopts the server's current definition of a table.
func (r *reader) accept(t *table, d definition) error {
	if err := errors.Join(r.server.checkCapturable(t.name, d), r.checkCascades(&t.name)); err != nil {
		return err
	}
	if slices.ContainsFunc(t.Excluded, func(was string) bool { return !d.has(was) }) {
		if err := r.checkColumns(); err != nil {
			return err
		}
	}
	if t.State == due {
		t.Excluded = nil
	}
	return r.adopt(t, d)
}

// resolve finds the definition that a table had at the time of the current transaction. It uses the server's present
// definition, unless a later statement in the log changes the table. In that case it uses m, the log event that
// describes the columns of the following rows. If m lacks the column names, resolve schedules a snapshot. If m is nil,
// resolve may leave the table unresolved until its next rows.
func (r *reader) resolve(ctx context.Context, t *table, m *replication.TableMapEvent) error {
	if err := r.out.Commit(); err != nil { // commit first, because searching the rest of the log may take long
		return err
	}
	was := t.definition
	now, at, err := r.server.define(t.name)
	if err != nil {
		return err
	}
	changes, err := r.ahead.changes(ctx, t.name, r.binlog.at, at)
	switch {
	case err != nil:
		return err
	case !changes && now.rowless:
		return r.set(t, rowless)
	case t.State == following && r.snapshotsAltered() && !slices.Equal(was.Columns, now.Columns):
		return r.scheduleSnapshots("its columns have changed without a statement in the log", t.name)
	case !changes && len(now.Columns) > 0:
		if err := r.accept(t, now); err != nil {
			return err
		}
		if m == nil || t.fits(m) {
			return r.follow(t)
		}
	}
	if m == nil {
		return nil
	}
	if len(m.ColumnName) == 0 {
		return r.scheduleSnapshots("its columns at the time of these rows are unknown: SET GLOBAL binlog_row_metadata = 'FULL' to have them logged", t.name)
	}
	then, err := r.server.definitionIn(m, slices.Concat(was.Columns, now.Columns))
	if err == nil {
		err = r.adopt(t, then)
	}
	if err != nil {
		return err
	}
	return r.follow(t)
}

// follow marks a table's definition as valid, so that its rows are sent. For a new table, it first sends a truncation
// event, which announces the columns.
func (r *reader) follow(t *table) error {
	if t.State == created {
		if err := r.encoder.Truncate(t.events); err != nil {
			return err
		}
	}
	return r.set(t, following)
}

// A lookahead finds the DDL statements in a part of the log that the reader has not reached.
type lookahead struct {
	binlog binlog
	last   map[name]point // by table or database, the end of the last statement that changed its definition
}

// changes reports whether a statement in the given range of the log changes the definition of table n. The start of the
// range must not decrease between calls.
func (l *lookahead) changes(ctx context.Context, n name, from, to point) (bool, error) {
	b := &l.binlog
	if b.at.before(from) {
		b.at = from
		clear(l.last)
	}
	if b.at.before(to) {
		defer b.close()
		if err := b.open(ctx, b.at); err != nil {
			return false, err
		}
	}
	for b.at.before(to) {
		_, err := b.transaction(ctx, func(s step) error {
			if v := s.statement.verb; v == create || v == createIfMissing || v == drop || v == amend || v == redefine {
				for _, changed := range s.statement.tables {
					l.last[changed] = b.at
				}
			}
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	return from.before(l.last[n]) || from.before(l.last[name{Database: n.Database}]), nil
}
