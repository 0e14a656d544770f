// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	proto "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// errMoved means that a snapshot must be retried.
var errMoved = errors.New("the table's definition or the server's log position keeps changing")

// snapshots sends the snapshot of each table that needs one. A table is marked as needing it until its last row is
// sent. It is therefore safe to commit at any time: a restart repeats the unfinished snapshot.
func (r *reader) snapshots(ctx context.Context) error {
	if !r.pending {
		return nil
	}
	var c *conn
	for _, n := range r.names() {
		t := r.tables[n]
		if t.State != due {
			continue
		}
		var err error
		if c == nil {
			if c, err = r.server.dialer.dial(ctx); err != nil {
				return err
			}
			defer c.close()
			// Close the log connection during the snapshots. An idle one would hold a file open on the server, and a
			// proxy might drop it.
			r.binlog.close()
		}
		if err = r.retry(ctx, func() error { return r.snapshot(c, t) }); err != nil {
			return fmt.Errorf("snapshot of %v: %w", n, err)
		}
	}
	if r.pending = false; c == nil {
		return nil
	}
	return r.open(ctx, r.at.Pos)
}

func (r *reader) retry(ctx context.Context, try func() error) error {
	const retries = 13 // about 8 s in total
	delays := backoff.Exponential{First: time.Millisecond, Max: 5 * time.Second}
	for n := 1; ; n++ {
		err := try()
		if again := errors.Is(err, errMoved) || isGone(err) || code(err) == proto.ER_TABLE_DEF_CHANGED; !again || n > retries {
			return err
		}
		if delays.Wait(ctx, n) != nil {
			return ctx.Err()
		}
	}
}

func (r *reader) snapshot(c *conn, t *table) (err error) {
	// Commit first: waiting for locks may take a while, and an earlier try may have sent records.
	if err := r.commit(); err != nil {
		return err
	}
	d, at, err := r.server.define(t.name)
	if err != nil {
		return err
	}
	if len(d.Columns) == 0 {
		return r.snapshotNothing(t, d, at)
	}
	defer func() {
		// After any other error, the connection may be in the middle of a result and cannot run statements.
		if err == nil || code(err) != 0 || errors.Is(err, errMoved) {
			err = errors.Join(err, c.exec("ROLLBACK", "UNLOCK TABLES"))
		}
	}()
	if at, err = r.openReadView(c, t.name, d.engine); err != nil {
		return err
	}
	// Retry if the table has changed, or if the snapshot's position is behind the reader's. The latter can happen
	// because MariaDB sends a transaction to replicas before committing it. The snapshot would lack that transaction.
	if held, err := r.server.describe(t.name); err != nil {
		return err
	} else if !held.equal(d) || held.engine != d.engine || at.before(r.at.point) {
		return errMoved
	}
	if err := r.accept(t, d); err != nil {
		return err
	}
	r.log.Info("snapshot begins", "table", t.name, "at", at)
	rows, err := r.copyRows(c, t, at)
	if err != nil {
		return err
	}
	r.log.Info("snapshot is complete", "table", t.name, "rows", rows)
	t.Since = at
	return r.set(t, following)
}

// snapshotNothing takes the place of a snapshot for a table that does not exist, or that is a view or a sequence.
func (r *reader) snapshotNothing(t *table, d definition, at point) error {
	r.encoder.At(change.Origin{Time: time.Now().UnixMilli(), File: at.File, Pos: at.Pos})
	if err := r.sendDropped(t); err != nil {
		return err
	}
	if t.Since = at; d.rowless {
		return r.set(t, rowless)
	}
	return r.set(t, created)
}

// copyRows streams a snapshot: the begin event, all rows, and the end event.
func (r *reader) copyRows(c *conn, t *table, at point) (count int, err error) {
	selected := make([]string, len(t.fields))
	for i := range t.fields {
		selected[i] = t.fields[i].selected()
	}
	// Store the table's columns first. If the source stops now and the table is dropped, the next run then knows to
	// send a truncation.
	if err := r.set(t, due); err != nil {
		return 0, err
	}
	r.encoder.At(change.Origin{Time: time.Now().UnixMilli(), Snapshot: "true", File: at.File, Pos: at.Pos})
	if err := r.encoder.BeginSnapshot(t.events); err != nil {
		return 0, err
	}
	c.socket.idle = r.commit
	defer func() { c.socket.idle = nil }()
	err = c.client.ExecuteSelectStreaming("SELECT "+strings.Join(selected, ", ")+" FROM "+t.name.quoted(), new(proto.Result),
		func(values []proto.FieldValue) error {
			r.after.Reset()
			for i := range t.fields {
				if t.fields[i].excluded {
					continue
				}
				if err := t.fields[i].addSelected(&r.after, &values[i]); err != nil {
					return fmt.Errorf("column %s: %w", quote(t.fields[i].name), err)
				}
			}
			if err := r.encoder.Read(t.events, &r.after); err != nil {
				return err
			}
			if count++; count%64 == 0 {
				return r.mark()
			}
			return nil
		}, nil)
	if err != nil {
		return count, c.explain(err)
	}
	if err := r.encoder.EndSnapshot(t.events); err != nil {
		return count, err
	}
	return count, r.mark()
}

func (r *reader) commit() error {
	if err := r.mark(); err != nil {
		return err
	}
	return r.out.Commit()
}
