// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connect"
)

// A writer buffers records, and writes them with their offsets in transactions. No transaction stays open between
// calls.
type writer struct {
	reader
	task    *connect.Task
	db      *database
	offsets *offsetsTable
	cursors map[connect.Partition]*cursor
	tables  map[name]*table
	ops     []op // the parsed records that are not committed yet
	bytes   int  // the size of their records

	deadLetters func() error // waits for the dead letters in flight; nil if there are none
	bisecting   bool         // this flush must search for bad records without savepoints
}

// batchBytes is the total size of buffered records at which the writer commits them.
const batchBytes = 16 << 20

func newWriter(s Sink, task *connect.Task, db *database) *writer {
	return &writer{
		reader: reader{Sink: s, dialect: db.dialect, shapes: map[string]*shape{}, names: map[[2]string]name{}},
		task:   task, db: db,
		offsets: &offsetsTable{db: db, table: db.newTable(parseName(s.Offsets)), connector: task.Connector},
		cursors: map[connect.Partition]*cursor{}, tables: map[name]*table{},
	}
}

func (w *writer) Write(ctx context.Context, records []connect.Record) error {
	unreadable := false
	for _, r := range records {
		o := op{record: r, from: w.cursors[r.Origin()]}
		if o.from == nil {
			return fmt.Errorf("partition %d of %s is written before it is resumed", r.Partition, r.Origin().Topic)
		}
		if o.parseErr = w.read(&o); o.unreadable() {
			o.action, unreadable = skip, true
		}
		if o.action.alone() {
			if err := w.Flush(ctx); err != nil {
				return err
			}
		}
		w.ops, w.bytes = append(w.ops, o), w.bytes+len(r.Key)+len(r.Value)
		if o.action.alone() || len(w.ops) >= w.BatchSize || w.bytes >= batchBytes {
			if err := w.Flush(ctx); err != nil {
				return err
			}
		}
	}
	// Reject unparsable records during this call, while the task still has their untransformed originals for the dead
	// letters.
	if unreadable {
		return w.Flush(ctx)
	}
	return nil
}

func (w *writer) Flush(ctx context.Context) error {
	if len(w.ops) == 0 {
		return nil
	}
	if len(w.tables) >= cacheLimit {
		clear(w.tables)
	}
	err := w.commitOrBisect(ctx, w.ops)
	clear(w.ops)
	w.ops, w.bytes, w.bisecting = w.ops[:0], 0, false
	return err
}

// WatchesRejections implements [connect.RejectionWatcher].
func (*writer) WatchesRejections() {}

func (w *writer) Close() error { return w.db.close() }

// A schemaMismatch is an error that ends a transaction because a table must be altered before the ops can be written.
type schemaMismatch struct {
	table *table
	ops   []*op
}

func (u schemaMismatch) Error() string {
	return fmt.Sprintf("table %s still lacks columns after they were added", u.table.name)
}

// commit writes ops in one transaction, after altering their tables as needed.
func (w *writer) commit(ctx context.Context, ops []op) error {
	if err := w.awaitDeadLetters(); err != nil {
		return err
	}
	tables, err := w.tablesOf(ctx, ops)
	if err != nil {
		return err
	}
	if ops[0].action == truncate {
		return w.truncate(ctx, tables[0], &ops[0])
	}
	for range 20 * (len(tables) + 1) { // other tasks may change the tables meanwhile
		moved := pendingPositions{}
		if ops[0].action == snapshotEnd {
			err = w.endSnapshot(ctx, tables[0], &ops[0])
		} else if err = w.db.transact(ctx, func(tx session) error { return w.apply(ctx, tx, tables, ops, moved) }); err == nil {
			moved.committed()
		}
		u, ok := errors.AsType[schemaMismatch](err)
		if !ok {
			return err
		}
		if err := w.evolve(ctx, u.table, u.ops); err != nil {
			return err
		}
	}
	return err
}

// tablesOf returns the tables of ops, in the order in which they are locked.
func (w *writer) tablesOf(ctx context.Context, ops []op) ([]*table, error) {
	used := map[name]*table{}
	for i := range ops {
		n := ops[i].table
		if ops[i].action == skip || used[n] != nil {
			continue
		}
		if w.tables[n] == nil {
			if err := w.offsets.ensure(ctx, n.String(), wholeTable); err != nil {
				return nil, err
			}
			w.tables[n] = w.db.newTable(n)
		}
		used[n] = w.tables[n]
	}
	return slices.SortedFunc(maps.Values(used), func(a, b *table) int { return cmp.Compare(a.id, b.id) }), nil
}

func (w *writer) apply(ctx context.Context, tx session, tables []*table, ops []op, moved pendingPositions) error {
	if err := w.lockTables(ctx, tx, tables); err != nil {
		return err
	}
	live := w.live(ops, moved)
	if err := moved.save(ctx, tx, w.offsets); err != nil {
		return err
	}
	if err := w.checkSchema(tables, live); err != nil {
		return err
	}
	return w.write(ctx, tx, tables, live)
}

// lockTables keeps other tasks from altering tables until the transaction ends, and refreshes the tables that have
// changed.
func (w *writer) lockTables(ctx context.Context, tx session, tables []*table) error {
	for _, t := range tables {
		e, err := w.offsets.lockShared(ctx, tx, t.id)
		if err == nil && e.version != t.version {
			err = w.refresh(ctx, tx, t, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSchema returns a schemaMismatch if a table must be altered for its ops.
func (w *writer) checkSchema(tables []*table, live map[*table][]*op) error {
	for _, t := range tables {
		if t.state.Snapshot.awaits(live[t]) {
			return schemaMismatch{t, live[t]}
		}
		if g, err := w.schemaChangeFor(t, live[t]); err != nil {
			return err
		} else if g.needed() {
			return schemaMismatch{t, live[t]}
		}
	}
	return nil
}

func (w *writer) write(ctx context.Context, tx session, tables []*table, live map[*table][]*op) error {
	for _, t := range tables {
		ops, err := w.stage(ctx, tx, t, live[t])
		if err != nil {
			return err
		}
		b := batch{dialect: w.dialect, tx: tx, table: t}
		if err := b.write(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// refresh reloads the state and description of a table. The transaction must have locked e, the table's entry in the
// offsets table.
func (w *writer) refresh(ctx context.Context, tx session, t *table, e entry) (err error) {
	if t.state, err = stateOf[tableState](e); err != nil {
		return err
	}
	t.version = e.version
	return w.describe(ctx, tx, t)
}

// describe reads the columns and keys of the table that currently receives t's rows. During a snapshot, that may be a
// staging table.
func (w *writer) describe(ctx context.Context, tx session, t *table) error {
	if t.stored = t.name; t.state.Snapshot.at(standingIn) {
		t.stored = w.stagingOf(t).name
	}
	t.quoted = w.db.qualify(t.stored)
	return w.db.read(ctx, tx, t)
}

// live returns the ops to write, by table. It leaves out the ops that a later truncation event has made obsolete. It
// also advances the pending offsets (moved) past all the ops.
func (w *writer) live(ops []op, moved pendingPositions) map[*table][]*op {
	live := map[*table][]*op{}
	for i := range ops {
		o := &ops[i]
		at := moved.advancePast(o)
		if o.action == skip {
			continue
		}
		t := w.tables[o.table]
		p, time := at.Tables[t.id], o.time
		if o.record.Value == nil { // a tombstone takes the time of the delete event before it
			time = p.Latest
		}
		if t.state.Topic == at.name && t.state.Truncation.covers(p.Met, time) {
			continue
		}
		if p.Latest < time && (o.event || t.state.Truncation.Hash != 0) {
			p.Latest = time
			at.Tables[t.id] = p
		}
		live[t] = append(live[t], o)
	}
	return live
}
