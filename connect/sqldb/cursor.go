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

// A cursor is a task's hold on a partition. It is fenced once the entry's version is another.
type cursor struct {
	position        // as committed
	source   string // the table of the last event that was read
}

// A position is a partition's entry with its state decoded.
type position struct {
	entry
	cursorState
}

type cursorState struct {
	TopicID string              `json:"topic_id,omitempty"`
	Source  string              `json:"source,omitempty"` // the table of the last event
	Tables  map[string]progress `json:"tables,omitempty"` // those that have got change events
	// Rejected says that a record was rejected since the last truncation.
	Rejected bool `json:"rejected,omitempty"`
}

// A progress says how far a partition has come in a table.
type progress struct {
	Met    uint64 `json:"met,string,omitempty"`   // the hash of its last truncation
	Latest int64  `json:"ms,omitempty"`           // the time of its last change that was applied
	Ended  uint64 `json:"ended,string,omitempty"` // the hash of the truncation whose snapshot it has read to the end
}

// Resume fences the former owners of partitions, and returns their offsets.
func (w *writer) Resume(ctx context.Context, gained []connect.Partition) (map[connect.Partition]int64, error) {
	offsets := map[connect.Partition]int64{}
	w.ops = slices.DeleteFunc(w.ops, func(o op) bool { return slices.Contains(gained, o.record.Origin()) })
	for _, p := range gained {
		at, err := w.take(ctx, p, func(*position) {})
		if err != nil {
			return nil, err
		}
		dropped, err := w.lacksCopy(ctx, at)
		if err != nil {
			return nil, err
		}
		if w.cursors[p] = (&cursor{position: at, source: at.Source}); at.next >= 0 && !dropped {
			offsets[p] = at.next
		}
	}
	return offsets, nil
}

// lacksCopy reports whether a table has been dropped that a partition has written change events to. Its offset is void then.
func (w *writer) lacksCopy(ctx context.Context, at position) (bool, error) {
	for id, p := range at.Tables {
		e, err := w.ledger.one(ctx, w.db.session(), id, wholeTable, "")
		if err != nil {
			return false, err
		}
		t := w.db.newTable(w.nameOf(id))
		if err := w.refresh(ctx, w.db.session(), t, e); err != nil {
			return false, err
		}
		if p.Latest > 0 && len(t.state.Columns) > 0 && t.state.Pending == nil && !t.exists() && t.doubt == nil {
			w.task.Log.Warn("the table has been dropped", "table", id)
			return true, nil
		}
	}
	return false, nil
}

// nameOf returns the table of an entry. Only the option can give it a schema: the table's own name may have dots.
func (w *writer) nameOf(id string) name {
	if parseName(w.Table).schema == "" {
		return name{table: id}
	}
	return parseName(id)
}

// take gives a partition's entry a new version. It waits for a transaction of the former owner.
func (w *writer) take(ctx context.Context, p connect.Partition, edit func(*position)) (at position, err error) {
	var id string
	if w.task.TopicID != nil {
		if id, err = w.task.TopicID(ctx, p.Topic); err != nil {
			return at, err
		}
	}
	if err := w.ledger.ensure(ctx, p.Topic, p.Number); err != nil {
		return at, err
	}
	err = w.db.transact(ctx, func(tx session) (err error) {
		if at.entry, err = w.ledger.lock(ctx, tx, p.Topic, p.Number); err != nil {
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
		at.entry, err = w.ledger.save(ctx, tx, at.entry, at.cursorState)
		return err
	})
	return at, err
}

// Move sets offsets. If a topic is then read from its beginning, its truncations take effect again.
func (w *writer) Move(ctx context.Context, offsets map[connect.Partition]int64) error {
	topics := map[string]bool{}
	for p, offset := range offsets {
		if _, err := w.take(ctx, p, func(at *position) { at.next, at.Tables = offset, nil }); err != nil {
			return err
		}
		topics[p.Topic] = true
	}
	begun, err := w.ledger.find(ctx, w.db.session(), "part >= 0 AND next_offset > 0")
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
		tables, err := w.ledger.find(ctx, tx, "part = ? ORDER BY name", wholeTable)
		for _, e := range tables {
			state, err := stateOf[tableState](e)
			if err == nil && topics[state.Topic] && !state.Shared {
				state.Topic, state.Truncation = "", truncation{}
				state.abandonSnapshot()
				_, err = w.ledger.save(ctx, tx, e, state)
			}
			if err != nil {
				return err
			}
		}
		return err
	})
}

// An advance is the positions that cursors have once a transaction commits.
type advance map[*cursor]*position

// of returns the position of a cursor, which begins as the committed one.
func (a advance) of(c *cursor) *position {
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

// snapshot returns copies of the positions that ops would move.
func (a advance) snapshot(ops []op) advance {
	before := advance{}
	for i := range ops {
		if c := ops[i].from; before[c] == nil {
			before[c] = a.of(c).clone()
		}
	}
	return before
}

// pass moves the op's cursor behind it, and returns its new position.
func (a advance) pass(o *op) *position {
	at := a.of(o.from)
	at.next, at.Source = o.record.Offset+1, cmp.Or(o.source, at.Source)
	at.Rejected = at.Rejected || o.record.Rejected
	return at
}

// save fails if a cursor is fenced.
func (a advance) save(ctx context.Context, tx session, l *ledger) (err error) {
	for _, at := range slices.SortedFunc(maps.Values(a), func(a, b *position) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.part, b.part))
	}) {
		if at.entry, err = l.save(ctx, tx, at.entry, at.cursorState); err != nil {
			return fmt.Errorf("commit offset %d: %w", at.next, err)
		}
	}
	return nil
}

func (a advance) committed() {
	for c, at := range a {
		c.position = *at
	}
}
