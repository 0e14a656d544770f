// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"fmt"
)

// exclusively calls the function do in a transaction that locks the connector's other tasks out of a target table. It
// first rereads the table's definition and its entry in the offsets table.
func (w *writer) exclusively(ctx context.Context, t *table, do func(tx session, e entry) error) error {
	defer func() { t.version = unread }()
	if w.db.guardDDL != nil {
		release, err := w.db.guardDDL(ctx, w.db.session(), t)
		if err != nil {
			return fmt.Errorf("lock table %s: %w", t.name, err)
		}
		defer release()
	}
	return w.db.transact(ctx, func(tx session) error {
		e, err := w.offsets.lock(ctx, tx, t.id, wholeTable)
		if err != nil {
			return err
		}
		if err := w.refresh(ctx, tx, t, e); err != nil {
			return err
		}
		return do(tx, e)
	})
}

// evolve makes one of the schema changes that a table needs before the ops (parsed records) can be written. More
// changes may be needed, so the caller must check the table again afterwards.
func (w *writer) evolve(ctx context.Context, t *table, ops []*op) (err error) {
	seen, ending := t.state.Truncation, len(ops) > 0 && ops[0].action == snapshotEnd
	// Try up to three times. The second attempt covers a race with another connector. The third uses generic column
	// types instead of the source's own, which may be too large for a row or a key in this database.
	for _, native := range []bool{true, true, false} {
		err = w.exclusively(ctx, t, func(tx session, e entry) error {
			d := ddl{writer: w, tx: tx, table: t, native: native}
			switch {
			case t.state.Pending != nil:
				return d.applyPending(ctx, e)
			case t.state.Truncation != seen: // a new truncation may have made the ops obsolete
				return nil
			case ending && !t.state.Snapshot.at(standingIn): // another task has already ended the snapshot
				return nil
			case ending:
				return d.swap(ctx, e)
			case t.state.Snapshot.awaits(ops):
				return d.prepare(ctx, e, ops)
			}
			return d.grow(ctx, e, ops)
		})
		if err == nil || native && !isDataError(err) && t.exists() {
			break
		}
	}
	// Fail the task. If the snapshot's end event were rejected instead, the snapshot would never finish.
	if ending && err != nil {
		return fmt.Errorf("end the snapshot of table %s: %w", t.name, asTaskError(err))
	} else if ending {
		return w.finishDDL(ctx, t, true)
	}
	if !isDataError(err) || t.state.Pending == nil {
		return err
	}
	// The table can't be altered to the columns in t.state.Pending, and every task would retry that forever. Clear
	// Pending instead. The rows that need the missing columns are then rejected one by one.
	w.task.Log.Warn("the table can't get the columns of its truncation", "table", t.id, "error", err)
	hopeless := t.state.Truncation
	return w.exclusively(ctx, t, func(tx session, e entry) error {
		if t.state.Truncation == hopeless {
			t.state.Pending = nil
		}
		_, err := w.offsets.save(ctx, tx, e, t.state)
		return err
	})
}
