// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// A truncation identifies the event that has emptied a table. The zero value is none.
//
// The event is in every partition of its topic, and partitions are read at different speeds. The first that reaches
// it empties the target. The others are behind until they reach it too, and their rows are skipped until then, because
// the truncation would have removed them. Times only decide for a partition that is behind: it may meet earlier
// truncations, or lack the event since retention has removed it.
type truncation struct {
	Hash uint64 `json:"hash,string"` // of the event's bytes
	Time int64  `json:"ms"`
}

// truncationOf returns the identity of an event with its time.
func truncationOf(event []byte, time int64) truncation {
	return truncation{xxhash.Sum64(event) | 1, time}
}

// covers reports whether the target's last truncation has come after a row of that time. met is the Hash of the last
// truncation that the row's partition has met.
func (last truncation) covers(met uint64, time int64) bool {
	return last.Hash != 0 && met != last.Hash && time <= last.Time
}

// precedes reports whether next, which a partition meets now, has yet to be applied to the target.
func (last truncation) precedes(met uint64, next truncation) bool {
	return last.Hash == 0 || met == last.Hash || next.Hash != last.Hash && next.Time > last.Time
}

// truncate empties a table if no other partition has brought the event before, and then gives it the event's columns.
//
// The rows, the offset and the note that the table needs another shape are committed together. The DDL comes after
// that, since MySQL would commit it alone. If the task dies in between, the next one that needs the table finds the note.
func (w *writer) truncate(ctx context.Context, t *table, o *op) error {
	moved := advance{}
	at := moved.pass(o)
	event, met := truncationOf(o.record.Value, o.time), at.Tables[t.id].Met
	at.Tables[t.id] = progress{Met: event.Hash}
	err := w.exclusively(ctx, t, func(tx session, e entry) error {
		if err := moved.save(ctx, tx, w.ledger); err != nil {
			return err
		}
		if t.state.Shared || t.state.Topic != "" && t.state.Topic != at.name {
			return refusal{errors.New("the truncation would remove rows of other topics: give each topic its own table, or set truncations=ignore")}
		}
		if !t.state.Truncation.precedes(met, event) {
			return nil
		}
		if err := w.checkPartitions(ctx, tx, t, o); err != nil {
			return err
		}
		return w.empty(ctx, tx, t, e, o, event)
	})
	if err != nil {
		return err
	}
	moved.committed()
	if t.state.Pending == nil {
		return nil
	}
	return w.evolve(ctx, t, nil)
}

// checkPartitions refuses a truncation that would remove rows that have come after it.
func (w *writer) checkPartitions(ctx context.Context, tx session, t *table, o *op) error {
	others, err := w.ledger.find(ctx, tx, "name = ? AND part >= 0 AND part <> ?", o.from.name, o.from.part)
	if err != nil {
		return err
	}
	if o.debezium && (len(others) > 0 || o.from.part > 0) {
		return refusal{errors.New("Debezium sends a truncation to one partition, and the topic has several: its place in the others is unknown")}
	}
	for _, e := range others {
		state, err := stateOf[cursorState](e)
		if err != nil {
			return err
		}
		if state.TopicID == o.from.TopicID && state.Tables[t.id].Latest > o.time {
			return refusal{fmt.Errorf("partition %d lacks this truncation, and its later changes are in the table already", e.part)}
		}
	}
	return nil
}

func (w *writer) empty(ctx context.Context, tx session, t *table, e entry, o *op, event truncation) error {
	if t.exists() {
		if _, err := tx.ExecContext(ctx, "DELETE FROM "+t.quoted); err != nil {
			return fmt.Errorf("empty table %s: %w", t.name, err)
		}
		w.task.Log.Info("emptying the table at a truncation", "table", t.id, "topic", o.from.name)
	}
	t.state.Topic, t.state.Truncation = o.from.name, event
	if o.shape != nil && w.Evolution != "none" {
		t.state.Pending = o.shape
	}
	_, err := w.ledger.save(ctx, tx, e, t.state)
	return err
}
