// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/connect/change"
)

// markRows is how many rows of a snapshot are sent between two calls of [connect.Output.Mark], each of which may
// commit.
const markRows = 32

// A snapshot is a read-only transaction that sees exactly the transactions that committed before a certain LSN, its
// point.
type snapshot struct {
	db    *conn
	point lsn
	time  time.Time
	// tables maps the OID of each table to send to the OID of its entry in the publication, which predates the point.
	tables map[uint32]uint32
}

// openSnapshot opens a snapshot for the given tables. It returns nil if open transactions keep the server from creating
// one.
func (c *capture) openSnapshot(ctx context.Context, tables []*table) (*snapshot, error) {
	exporter, err := c.dialReplication(ctx)
	if err != nil {
		return nil, err
	}
	defer exporter.close()
	c.watch.wait = min(max(2*c.watch.wait, time.Second), c.Timeout/4)
	point, exported, err := exporter.createSlot(ctx, fmt.Sprint("millrace_snapshot_", exporter.pg.PID()), c.watch.wait,
		pglogrepl.CreateReplicationSlotOptions{Temporary: true, SnapshotAction: "EXPORT_SNAPSHOT"})
	if hasCode(err, codeLocked) {
		c.log.Warn("a snapshot waits for open transactions to end: see pg_stat_activity", "tables", len(tables))
		c.watch.blocker, err = value[int64](ctx, c.db, "txid_current()")
		return nil, err
	} else if err != nil {
		return nil, err
	}
	s := &snapshot{point: point, time: time.Now(), tables: map[uint32]uint32{}}
	for _, t := range tables {
		s.tables[t.OID] = t.Member
	}
	if s.db, err = c.dial(ctx, false); err != nil {
		return nil, err
	}
	if err := s.db.exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT "+literal(exported)+"; SAVEPOINT unlocked"); err != nil {
		s.db.close()
		return nil, fmt.Errorf("import a snapshot: %w", err)
	}
	c.watch.noticed, c.watch.wait = 0, 0
	return s, nil
}

func (c *capture) atSnapshot() bool { return c.next != nil && c.at.LSN >= c.next.point }

func (c *capture) closeSnapshot() {
	if c.next != nil {
		c.next.db.close()
		c.next = nil
	}
}

// sendSnapshot sends the tables of the snapshot c.next. The replication stream must have reached the snapshot's point.
func (c *capture) sendSnapshot(ctx context.Context) error {
	defer c.closeSnapshot()
	s := c.next
	if err := c.commit(); err != nil {
		return err
	}
	c.events.At(change.Origin{Time: s.time.UnixMilli(), Snapshot: "true", LSN: uint64(s.point)})
	entries, err := c.list(ctx, s.db)
	if err != nil {
		return err
	}
	var oids []uint32
	var names []name
	for _, e := range entries {
		if _, ok := s.tables[e.OID]; ok && c.includes(e.name) {
			oids, names = append(oids, e.OID), append(names, e.name)
		}
	}
	tables, err := c.describe(ctx, s.db, oids...)
	if err != nil {
		return err
	}
	if err := c.checkColumns(ctx, s.db); err != nil {
		return err
	}
	if err := c.sendDropped(c.missing(entries)); err != nil {
		return err
	}
	if err := c.register(names...); err != nil {
		return err
	}
	for _, t := range tables {
		if t.Member != s.tables[t.OID] {
			continue
		}
		if err := c.sendTable(ctx, s.db, t); hasCode(err, codeNoPrivilege) {
			return fmt.Errorf("snapshot of %v: %w: the user needs USAGE on the schema, SELECT on the table, and BYPASSRLS if it has policies", t.name, err)
		} else if err != nil {
			return fmt.Errorf("snapshot of %v: %w", t.name, err)
		}
	}
	return c.commit()
}

// sendDropped sends a truncation for each table that no longer exists, and forgets the table.
func (c *capture) sendDropped(names []name) error {
	for _, n := range names {
		c.log.Info("the table is gone", "table", n.String())
		if !c.snapshotsAltered() {
			continue
		}
		if err := c.events.Truncate(change.NewTable(c.origin(n), nil)); err != nil {
			return err
		}
	}
	return c.forget(func(n name) bool { return slices.Contains(names, n) })
}

// sendTable sends a table's snapshot. A table that has been altered since the snapshot's point is left for a later
// snapshot.
func (c *capture) sendTable(ctx context.Context, db *conn, t *table) error {
	if err := c.markStale(t.name); err != nil { // if this is interrupted, the table still needs a snapshot
		return err
	}
	unchanged, err := c.lock(ctx, db, t)
	if err != nil {
		return err
	}
	if unchanged {
		if err := c.sendRows(ctx, db, t); err != nil {
			return err
		}
	} else {
		c.log.Info("the table is being changed, and its snapshot will be retried", "table", t.String())
	}
	return db.exec(ctx, "ROLLBACK TO unlocked")
}

// lock keeps a table from being altered, and reports whether its definition is still the one in the snapshot. The check
// matters because a table that was rewritten or truncated after the snapshot's point appears empty in the snapshot.
func (c *capture) lock(ctx context.Context, db *conn, t *table) (bool, error) {
	if err := db.exec(ctx, t.selectFrom(t.Excluded.without(t.all()))+" LIMIT 0"); lockedOrAltered(err) {
		return false, c.commit()
	} else if err != nil {
		return false, err
	}
	now, err := c.describe(ctx, c.db, t.OID)
	return len(now) == 1 && reflect.DeepEqual(now[0], t), err
}

func (c *capture) sendRows(ctx context.Context, db *conn, t *table) error {
	filter, err := c.rowFilter(ctx, db, t)
	if err != nil {
		return err
	}
	columns := t.Excluded.without(t.all())
	f, err := c.formatOf(ctx, t.name, columns, t.key())
	if err != nil {
		return err
	}
	c.log.Info("snapshot begins", "table", t.String(), "topic", f.events.Topic)
	if err := c.events.BeginSnapshot(f.events); err != nil {
		return err
	}
	var row change.Row
	count := 0
	sql := t.selectFrom(columns) + " WHERE " + cmp.Or(filter, "true")
	// After an error, rows is not closed, because Close would read all remaining rows. Closing db ends the query.
	rows := db.pg.ExecParams(ctx, sql, nil, nil, nil, nil)
	for ; rows.NextRow(); count++ {
		row.Reset()
		for i, text := range rows.Values() {
			f.add(&row, i, text)
		}
		if err := c.events.Read(f.events, &row); err != nil {
			return err
		}
		if count%markRows == 0 {
			if err := c.out.Mark(c.stream, c.at); err != nil {
				return err
			}
		}
	}
	if _, err := rows.Close(); err != nil {
		return db.explain(err)
	}
	if err := c.events.EndSnapshot(f.events); err != nil {
		return err
	}
	c.log.Info("snapshot ends", "table", t.String(), "rows", count)
	return c.set(t.name, stateOf(t))
}

// rowFilter returns the publication's row filter for a table, or "". The session db must hold a lock on the table.
func (c *capture) rowFilter(ctx context.Context, db *conn, t *table) (string, error) {
	if c.server.Version < version15 {
		return "", nil
	}
	return value[string](ctx, db, fmt.Sprint("pg_get_expr(prqual, prrelid) FROM pg_publication_rel WHERE oid = ", t.Member))
}
