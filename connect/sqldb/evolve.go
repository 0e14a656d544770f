// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"fmt"
)

// exclusively runs do in a transaction that locks the connector's other tasks out of the table. It refreshes the
// table's description first.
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

// evolve makes one of the schema changes that ops need. The caller must check the table again afterwards.
func (w *writer) evolve(ctx context.Context, t *table, ops []*op) (err error) {
	seen, ending := t.state.Truncation, len(ops) > 0 && ops[0].action == snapshotEnd
	// The second attempt covers a race with another connector. The third does not use the source's native types, which
	// may be too large for a row or a key in this database.
	for _, native := range []bool{true, true, false} {
		err = w.exclusively(ctx, t, func(tx session, e entry) error {
			d := ddl{writer: w, tx: tx, table: t, native: native}
			switch {
			case t.state.Pending != nil:
				return d.applyPending(ctx, e)
			case t.state.Truncation != seen: // a new truncation may have made the ops obsolete
				return nil
			case ending && !t.state.Snapshot.at(standingIn): // another task has done the swap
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
	if ending && err != nil { // rejecting the end event would leave the snapshot unfinished forever
		return fmt.Errorf("end the snapshot of table %s: %w", t.name, asTaskError(err))
	} else if ending {
		return w.finishDDL(ctx, t, true)
	}
	if !isDataError(err) || t.state.Pending == nil {
		return err
	}
	// The pending shape would block every task forever. Drop it, so that rows that need the missing columns are
	// rejected one by one.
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
