// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// A truncation identifies the change event that emptied a table. The zero value means none.
//
// Every partition of the topic has a copy of the event, and partitions are read at different speeds. The sink empties
// the table when the first partition reaches the event. It then skips the rows of each other partition until that
// partition reaches the event too, because the truncation would have removed those rows.
//
// Events are recognized by their hash. The time orders the events of a lagging partition, which may still contain
// earlier truncations, or may have lost its copy of this event to retention.
type truncation struct {
	Hash uint64 `json:"hash,string"` // the hash of the event's bytes
	Time int64  `json:"ms"`
}

// truncationOf returns the truncation for an event and its time.
func truncationOf(event []byte, time int64) truncation {
	return truncation{xxhash.Sum64(event) | 1, time}
}

// covers reports whether the table's last truncation came after a row, so that the row must be skipped. It takes the
// Hash of the last truncation read from the row's partition (met), and the row's time.
func (last truncation) covers(met uint64, time int64) bool {
	return last.Hash != 0 && met != last.Hash && time <= last.Time
}

// precedes reports whether the table's last truncation is older than the one just read from a partition (next), which
// must then be applied. The parameter met is as in covers.
func (last truncation) precedes(met uint64, next truncation) bool {
	return last.Hash == 0 || met == last.Hash || next.Hash != last.Hash && next.Time > last.Time
}

// truncate applies the truncation event o, unless that has already been done for another partition. It empties the
// table, and then alters it to have the event's columns. If the event begins a [snapshot], the rows stay for now.
//
// One transaction deletes the rows, advances the offset, and stores the new columns in tableState.Pending. The DDL runs
// afterwards, because MySQL would commit it separately anyway. If the task dies in between, the next task that uses the
// table finds Pending and runs the DDL.
func (w *writer) truncate(ctx context.Context, t *table, o *op) error {
	moved := pendingPositions{}
	at := moved.advancePast(o)
	event, met := truncationOf(o.record.Value, o.time), at.Tables[t.id].Met
	at.Tables[t.id], at.Rejected = progress{Met: event.Hash}, false
	staged := false
	err := w.exclusively(ctx, t, func(tx session, e entry) error {
		if err := moved.save(ctx, tx, w.offsets); err != nil {
			return err
		}
		if t.state.Shared || t.state.Topic != "" && t.state.Topic != at.name {
			return dataError{errors.New("the truncation would remove rows of other topics: give each topic its own table, or set truncations=ignore")}
		}
		if !t.state.Truncation.precedes(met, event) {
			return nil
		}
		if err := w.checkPartitions(ctx, tx, t, o); err != nil {
			return err
		}
		staged = t.state.Snapshot.hasStaging()
		if t.state.abandonSnapshot(); t.stored != t.name {
			if err := w.describe(ctx, tx, t); err != nil {
				return err
			}
		}
		s, err := w.beginSnapshot(ctx, tx, t, o)
		if err != nil {
			return err
		}
		if t.state.Topic, t.state.Truncation, t.state.Snapshot = at.name, event, s; s == nil {
			return w.empty(ctx, tx, t, e, o.shape)
		}
		_, err = w.offsets.save(ctx, tx, e, t.state)
		return err
	})
	if err != nil {
		return err
	}
	moved.committed()
	return w.finishDDL(ctx, t, staged)
}

// checkPartitions returns an error if applying a truncation could remove rows that other partitions wrote after it.
func (w *writer) checkPartitions(ctx context.Context, tx session, t *table, o *op) error {
	if o.debezium {
		if others, err := w.otherPartitions(ctx, tx, o); err != nil {
			return err
		} else if len(others) > 0 || o.from.part > 0 {
			return dataError{errors.New("Debezium sends a truncation to one partition, and the topic has several: its position in the other partitions is unknown")}
		}
	}
	others, err := w.progressOfOthers(ctx, tx, t, o)
	for part, p := range others {
		if p.Latest > o.time {
			return dataError{fmt.Errorf("partition %d lacks this truncation, and its later changes are in the table already", part)}
		}
	}
	return err
}

func (w *writer) otherPartitions(ctx context.Context, tx session, o *op) ([]entry, error) {
	return w.offsets.find(ctx, tx, "name = ? AND part >= 0 AND part <> ?", o.from.name, o.from.part)
}

// progressOfOthers returns the progress of the topic's other partitions that have written an event to the table.
func (w *writer) progressOfOthers(ctx context.Context, tx session, t *table, o *op) (map[int32]progress, error) {
	others, err := w.otherPartitions(ctx, tx, o)
	found := map[int32]progress{}
	for _, e := range others {
		state, err := stateOf[cursorState](e)
		if err != nil {
			return nil, err
		}
		if p, ok := state.Tables[t.id]; ok && state.TopicID == o.from.TopicID {
			found[e.part] = p
		}
	}
	return found, err
}

// empty deletes a table's rows. If new columns are given (next), it also stores them in tableState.Pending, so that the
// table is altered afterwards.
func (w *writer) empty(ctx context.Context, tx session, t *table, e entry, next *shape) error {
	if t.exists() {
		if _, err := tx.ExecContext(ctx, "DELETE FROM "+t.quoted); err != nil {
			return fmt.Errorf("empty table %s: %w", t.name, err)
		}
		w.task.Log.Info("emptying the table at a truncation", "table", t.id, "topic", t.state.Topic)
	}
	if t.state.Snapshot = nil; next != nil && w.Evolution != "none" {
		t.state.Pending = next
	}
	_, err := w.offsets.save(ctx, tx, e, t.state)
	return err
}
