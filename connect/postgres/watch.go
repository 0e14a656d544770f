// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// A watch holds the state of the source's periodic work. The source polls the catalog to find the tables that need a
// snapshot, and optionally runs a heartbeat query.
type watch struct {
	nextPoll, nextHeartbeat time.Time // when the next poll and the next heartbeat are due
	// noticed is where the log ended when a poll found that a snapshot is needed. The snapshot is opened only when the
	// stream is close to this LSN, because an open snapshot would block vacuum while the stream catches up.
	noticed lsn
	// These fields are set when open transactions have prevented a snapshot. The source tries again once all
	// transactions with IDs below the field blocker have ended. The field wait is how long the last attempt was allowed
	// to wait for open transactions. The next attempt may wait longer.
	blocker int64
	wait    time.Duration
}

// runPeriodic runs the heartbeat and the catalog poll if they are due. It is called between the stream's transactions.
// The poll may open a snapshot and store it in c.next.
func (c *capture) runPeriodic(ctx context.Context, now time.Time) error {
	beat, look := c.Heartbeat > 0 && !now.Before(c.watch.nextHeartbeat), c.next == nil && !now.Before(c.watch.nextPoll)
	if !beat && !look {
		return nil
	}
	if err := c.commit(); err != nil { // so that no Kafka transaction stays open during the queries
		return err
	}
	if beat {
		c.watch.nextHeartbeat = now.Add(c.Heartbeat)
		if err := c.db.execAsUser(ctx, c.HeartbeatQuery); hasCode(err, codeLocked) {
			c.log.Warn("skipping a heartbeat", "error", err)
		} else if err != nil {
			return fmt.Errorf("heartbeat.action.query: %w", err)
		}
	}
	if !look {
		return nil
	}
	return c.pollCatalog(ctx)
}

// pollCatalog compares the catalog with the stored table states, and opens a snapshot for the tables that need one.
func (c *capture) pollCatalog(ctx context.Context) error {
	entries, tables, err := c.syncPublication(ctx)
	if err != nil || !c.snapshots() {
		return err
	}
	var stale []*table
	captured := map[name]bool{}
	for _, t := range tables {
		captured[t.name] = true
		if current, err := c.current(ctx, t); err != nil {
			return err
		} else if !current {
			stale = append(stale, t)
		}
	}
	for _, n := range c.names() {
		if captured[n] {
			continue
		}
		if err := c.markStale(n); err != nil {
			return err
		}
	}
	if err := c.commit(); err != nil || len(stale) == 0 && len(c.missing(entries)) == 0 {
		c.watch.noticed = 0
		return err
	}
	if ready, err := c.readyForSnapshot(ctx); !ready {
		return err
	}
	c.next, err = c.openSnapshot(ctx, stale)
	return err
}

// syncPublication brings the publication up to date. It returns an entry for every table of the database, and a full
// description of each captured table.
func (c *capture) syncPublication(ctx context.Context) (entries []entry, tables []*table, err error) {
	if entries, tables, err = c.candidates(ctx); err != nil {
		return nil, nil, err
	}
	if c.managed {
		changed, err := c.publish(ctx, entries, tables)
		if changed && err == nil {
			entries, tables, err = c.candidates(ctx)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return entries, slices.DeleteFunc(tables, func(t *table) bool {
		if !c.managed && !t.readable() {
			c.warn(t.name, "the table is left out: give it and its partitions REPLICA IDENTITY FULL")
		}
		return !t.readable() || c.managed && t.Member == 0
	}), nil
}

// candidates lists all tables, and describes the included ones that are or should be published.
func (c *capture) candidates(ctx context.Context) ([]entry, []*table, error) {
	began := time.Now()
	entries, err := c.list(ctx, c.db)
	if err != nil {
		return nil, nil, err
	}
	var oids []uint32
	for _, e := range entries {
		switch {
		case c.manages(e), !c.managed && e.published && c.includes(e.name):
			oids = append(oids, e.OID)
		case !c.managed && len(c.Tables) > 0 && e.ordinary() && !e.Partitioned && c.includes(e.name):
			c.warn(e.name, "the table is included, but the publication lacks it")
		}
	}
	tables, err := c.describe(ctx, c.db, oids...)
	c.watch.nextPoll = time.Now().Add(max(c.Poll, 10*time.Since(began))) // a large catalog is read less often
	return entries, tables, err
}

// manages reports whether the source should add a table to the publication.
func (c *capture) manages(e entry) bool { return c.managed && e.ordinary() && c.includes(e.name) }

// missing returns the tables that the source has stored a state for, but that were dropped or renamed.
func (c *capture) missing(entries []entry) []name {
	exists := map[name]bool{}
	for _, e := range entries {
		exists[e.name] = true
	}
	return slices.DeleteFunc(c.names(), func(n name) bool { return exists[n] })
}

// current reports whether a table needs no new snapshot, because each of its rows is already in its topic or will come
// from the stream.
func (c *capture) current(ctx context.Context, t *table) (bool, error) {
	was, is := c.tables[t.name], stateOf(t)
	switch {
	case was.Stale || was.OID != is.OID || was.Member != is.Member:
		return false, nil
	case slices.ContainsFunc(t.Excluded.without(t.all()), was.Excluded.has):
		return false, nil
	case !c.snapshotsAltered():
		return true, nil
	case was.Excluded != is.Excluded || was.Derived != is.Derived:
		return false, nil
	case !was.onlyAddedNulls(t) || was.KeyID != is.KeyID || was.Fields != is.Fields:
		return false, nil
	case was.File != is.File && was.Attributes != is.Attributes:
		// The table was rewritten and a column was altered, so ALTER COLUMN TYPE ... USING may have changed the values.
		// TRUNCATE alone changes only File, and SET DEFAULT only Attributes.
		return false, nil
	case !extends(t.Labels, was.Labels) || !extends(files(t.Partitions), was.Partitions):
		return false, nil
	}
	// A new partition needs a snapshot unless it is empty: the stream lacks the rows that it had when it was attached.
	for _, p := range t.Partitions[was.Partitions[0]:] {
		empty, err := value[bool](ctx, c.db, fmt.Sprintf("pg_relation_size(%d) = 0", p.OID))
		if err != nil && !lockedOrAltered(err) {
			return false, err
		} else if !empty {
			return false, nil
		}
	}
	is.Columns = was.Columns // the stream may not have reached an added column yet
	return true, c.set(t.name, is)
}

// readyForSnapshot reports whether a needed snapshot can be opened now. The fields of [watch] explain the conditions.
func (c *capture) readyForSnapshot(ctx context.Context) (_ bool, err error) {
	if c.watch.noticed == 0 {
		if c.watch.noticed, err = value[lsn](ctx, c.db, "pg_current_wal_flush_lsn()"); err != nil {
			return false, err
		}
	}
	if c.watch.noticed > c.at.LSN+shortLag {
		return false, nil
	}
	return value[bool](ctx, c.db, fmt.Sprint("txid_snapshot_xmin(txid_current_snapshot()) >= ", c.watch.blocker))
}

// shortLag is how close, in bytes of log, the stream must be to watch.noticed before a snapshot is opened.
const shortLag = 16 << 20
