// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connect"
)

// A cursor is a task's view of one partition's row (entry) in the offsets table. The task is fenced once someone else
// changes the version number in that row.
type cursor struct {
	position        // as last committed
	source   string // the source table of the last change event that was read
}

// A position is a partition's entry in the offsets table, with its state decoded.
type position struct {
	entry
	cursorState
}

type cursorState struct {
	TopicID string              `json:"topic_id,omitempty"`
	Source  string              `json:"source,omitempty"` // the source table of the last change event
	Tables  map[string]progress `json:"tables,omitempty"` // by target table that has received change events
	// Rejected is set if a record was rejected since the partition's last truncation event.
	Rejected bool `json:"rejected,omitempty"`
}

// A progress records how far a partition has been applied to one target table. A truncation is the change event that
// empties a table, or that begins a snapshot of it.
type progress struct {
	Met    uint64 `json:"met,string,omitempty"`   // the hash of the last truncation read from the partition
	Latest int64  `json:"ms,omitempty"`           // the time of the partition's last applied change
	Ended  uint64 `json:"ended,string,omitempty"` // the hash of the truncation whose snapshot the partition has finished
}

// Resume fences the former owners of partitions, and returns their offsets.
func (w *writer) Resume(ctx context.Context, gained []connect.Partition) (map[connect.Partition]int64, error) {
	offsets := map[connect.Partition]int64{}
	w.ops = slices.DeleteFunc(w.ops, func(o op) bool { return slices.Contains(gained, o.record.Origin()) })
	for _, p := range gained {
		at, err := w.claim(ctx, p, func(*position) {})
		if err != nil {
			return nil, err
		}
		dropped, err := w.tableDropped(ctx, at)
		if err != nil {
			return nil, err
		}
		if w.cursors[p] = (&cursor{position: at, source: at.Source}); at.next >= 0 && !dropped {
			offsets[p] = at.next
		}
	}
	return offsets, nil
}

// tableDropped reports whether a table that received the partition's change events has been dropped. The partition's
// offset is then invalid.
func (w *writer) tableDropped(ctx context.Context, at position) (bool, error) {
	for id, p := range at.Tables {
		e, err := w.offsets.one(ctx, w.db.session(), id, wholeTable, "")
		if err != nil {
			return false, err
		}
		t := w.db.newTable(w.nameOf(id))
		if err := w.refresh(ctx, w.db.session(), t, e); err != nil {
			return false, err
		}
		if p.Latest > 0 && len(t.state.Columns) > 0 && t.state.Pending == nil && !t.exists() && t.probeErr == nil {
			w.task.Log.Warn("the table has been dropped", "table", id)
			return true, nil
		}
	}
	return false, nil
}

// nameOf parses a table's name as stored in the offsets table. It splits off a schema only if "table.name.format" has
// one, because a table's own name may contain dots.
func (w *writer) nameOf(id string) name {
	if parseName(w.Table).schema == "" {
		return name{table: id}
	}
	return parseName(id)
}

// claim fences the former owner of a partition by giving the partition's entry a new version. It first waits for that
// owner's open transaction. The function edit may change the position before it is saved.
func (w *writer) claim(ctx context.Context, p connect.Partition, edit func(*position)) (at position, err error) {
	var id string
	if w.task.TopicID != nil {
		if id, err = w.task.TopicID(ctx, p.Topic); err != nil {
			return at, err
		}
	}
	if err := w.offsets.ensure(ctx, p.Topic, p.Number); err != nil {
		return at, err
	}
	err = w.db.transact(ctx, func(tx session) (err error) {
		if at.entry, err = w.offsets.lock(ctx, tx, p.Topic, p.Number); err != nil {
			return err
		}
		if at.cursorState, err = stateOf[cursorState](at.entry); err != nil {
			return err
		}
		if id != "" && at.TopicID != "" && id != at.TopicID {
			w.task.Log.Warn("the topic was deleted and recreated: its offset in the database is discarded", "topic", p.Topic, "partition", p.Number)
			at.next, at.cursorState = -1, cursorState{}
		}
		at.TopicID = cmp.Or(id, at.TopicID)
		edit(&at)
		at.entry, err = w.offsets.save(ctx, tx, at.entry, at.cursorState)
		return err
	})
	return at, err
}

// Move sets offsets. If a whole topic is moved back to its beginning, Move also forgets which of its truncations were
// applied, so that they take effect again.
func (w *writer) Move(ctx context.Context, offsets map[connect.Partition]int64) error {
	topics := map[string]bool{}
	for p, offset := range offsets {
		if _, err := w.claim(ctx, p, func(at *position) { at.next, at.Tables = offset, nil }); err != nil {
			return err
		}
		topics[p.Topic] = true
	}
	begun, err := w.offsets.find(ctx, w.db.session(), "part >= 0 AND next_offset > 0")
	if err != nil {
		return err
	}
	for _, e := range begun {
		delete(topics, e.name)
	}
	return w.forgetTruncations(ctx, topics)
}

func (w *writer) forgetTruncations(ctx context.Context, topics map[string]bool) error {
	return w.db.transact(ctx, func(tx session) error {
		tables, err := w.offsets.find(ctx, tx, "part = ? ORDER BY name", wholeTable)
		for _, e := range tables {
			state, err := stateOf[tableState](e)
			if err == nil && topics[state.Topic] && !state.Shared {
				state.Topic, state.Truncation = "", truncation{}
				state.abandonSnapshot()
				_, err = w.offsets.save(ctx, tx, e, state)
			}
			if err != nil {
				return err
			}
		}
		return err
	})
}

// pendingPositions holds the positions that cursors will have once a transaction commits.
type pendingPositions map[*cursor]*position

// of returns the pending position of a cursor, which starts as a copy of the committed one.
func (a pendingPositions) of(c *cursor) *position {
	if a[c] == nil {
		a[c] = c.clone()
	}
	return a[c]
}

func (p position) clone() *position {
	tables := map[string]progress{}
	maps.Copy(tables, p.Tables)
	p.Tables = tables
	return &p
}

// snapshot copies the positions that the given ops (parsed records) would advance, so that the caller can undo the
// advance. It has nothing to do with a snapshot of a table.
func (a pendingPositions) snapshot(ops []op) pendingPositions {
	before := pendingPositions{}
	for i := range ops {
		if c := ops[i].from; before[c] == nil {
			before[c] = a.of(c).clone()
		}
	}
	return before
}

// advancePast moves the op's cursor past the op, and returns the new position.
func (a pendingPositions) advancePast(o *op) *position {
	at := a.of(o.from)
	at.next, at.Source = o.record.Offset+1, cmp.Or(o.source, at.Source)
	at.Rejected = at.Rejected || o.record.Rejected
	return at
}

// save writes the positions in tx. It fails if a cursor is fenced.
func (a pendingPositions) save(ctx context.Context, tx session, l *offsetsTable) (err error) {
	for _, at := range slices.SortedFunc(maps.Values(a), func(a, b *position) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.part, b.part))
	}) {
		if at.entry, err = l.save(ctx, tx, at.entry, at.cursorState); err != nil {
			return fmt.Errorf("commit offset %d: %w", at.next, err)
		}
	}
	return nil
}

func (a pendingPositions) committed() {
	for c, at := range a {
		c.position = *at
	}
}
