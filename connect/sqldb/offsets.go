// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connect/change"
)

// An offsetsTable accesses one connector's rows in the offsets table, which the sink keeps in the target database.
// There is a row (an entry) for each Kafka partition that the connector reads, and one for each table that it writes.
//
// Lock order: a transaction locks the entries of its tables first, sorted by name, and then the entries of its
// partitions.
type offsetsTable struct {
	db        *database
	table     *table
	connector string
}

// An entry is a row of the offsets table.
type entry struct {
	name    string // the name of a topic or a target table
	part    int32  // the partition number, or wholeTable in a table's entry
	version int64  // incremented by every change
	next    int64  // the offset of the partition's next record, or -1
	state   string // a cursorState or a tableState, as JSON
}

const wholeTable = -1

// A tableState is the state of a target table that all tasks of a connector share.
type tableState struct {
	Topic      string     `json:"topic,omitempty"`  // the first topic that wrote to the table
	Shared     bool       `json:"shared,omitempty"` // another topic wrote to it too
	Truncation truncation `json:"truncation,omitzero"`
	// Columns are the columns that the topic's change events declared, or that the sink inferred from the records'
	// fields. The sink never drops or retypes any other column.
	Columns []change.Column `json:"columns,omitempty"`
	// Pending holds the table's new columns, until the table has been altered to them. No row is written meanwhile.
	// While Pending is set, the table either is empty or has a Snapshot in progress.
	Pending *shape `json:"pending,omitempty"`
	// Snapshot is set while the sink applies a snapshot of the source table. A snapshot begins with a truncation event.
	Snapshot *snapshot `json:"snapshot,omitempty"`
}

var errFenced = errors.New("another task has taken the partition over, or its offset was moved")

func (o *offsetsTable) create(ctx context.Context) error {
	if err := o.db.read(ctx, o.db.session(), o.table); err != nil || o.table.exists() {
		return err
	}
	whole := o.db.columnType(change.Column{Type: change.Int, Native: "bigint"}, 0)
	_, failure := o.db.session().ExecContext(ctx, fmt.Sprintf(`CREATE TABLE %[1]s (connector VARCHAR(255) NOT NULL, name VARCHAR(255) NOT NULL,
		part INTEGER NOT NULL, version %[2]s NOT NULL, next_offset %[2]s NOT NULL, state %[3]s NOT NULL, PRIMARY KEY (connector, name, part))%[4]s`,
		o.table.quoted, whole, o.db.columnType(change.Column{Type: change.Text}, 0), o.db.tableSuffix))
	if err := o.db.read(ctx, o.db.session(), o.table); err != nil || o.table.exists() { // another task may have created it
		return err
	}
	return cmp.Or(failure, o.table.probeErr)
}

// statement builds a statement from text, in which "?" is a parameter and "@" is the offsets table.
func (o *offsetsTable) statement(text string, args ...any) *statement {
	s := &statement{dialect: o.db.dialect}
	for i, piece := range strings.Split(text, "?") {
		if i > 0 {
			s.param(args[i-1])
		}
		s.add(strings.ReplaceAll(piece, "@", o.table.quoted))
	}
	return s
}

// find returns the connector's entries that meet a condition.
func (o *offsetsTable) find(ctx context.Context, s session, condition string, args ...any) (found []entry, err error) {
	query := o.statement("SELECT name, part, version, next_offset, state FROM @ WHERE connector = ? AND "+condition, append([]any{o.connector}, args...)...)
	var e entry
	err = each(ctx, s, query.String(), query.args, []any{&e.name, &e.part, &e.version, &e.next, &e.state}, func() { found = append(found, e) })
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", o.table.name, err)
	}
	return found, nil
}

// ensure creates an entry if it is missing.
func (o *offsetsTable) ensure(ctx context.Context, name string, part int32) error {
	var failure error
	for range 2 { // another task may insert it first
		if found, err := o.find(ctx, o.db.session(), "name = ? AND part = ?", name, part); err != nil || len(found) > 0 {
			return err
		}
		insert := o.statement("INSERT INTO @ (connector, name, part, version, next_offset, state) VALUES (?, ?, ?, 0, -1, '{}')", o.connector, name, part)
		if _, failure = insert.exec(ctx, o.db.session()); failure == nil {
			return nil
		}
	}
	return fmt.Errorf("write table %s: %w", o.table.name, failure)
}

// lock returns an entry, and locks it exclusively until the transaction ends.
func (o *offsetsTable) lock(ctx context.Context, tx session, name string, part int32) (entry, error) {
	touch := o.statement("UPDATE @ SET version = version WHERE connector = ? AND name = ? AND part = ?", o.connector, name, part)
	if _, err := touch.exec(ctx, tx); err != nil {
		return entry{}, fmt.Errorf("write table %s: %w", o.table.name, err)
	}
	return o.one(ctx, tx, name, part, "")
}

// lockShared returns a table's entry, and keeps others from changing it until the transaction ends.
func (o *offsetsTable) lockShared(ctx context.Context, tx session, name string) (entry, error) {
	if o.db.shareLock == "" {
		return o.lock(ctx, tx, name, wholeTable)
	}
	return o.one(ctx, tx, name, wholeTable, o.db.shareLock)
}

func (o *offsetsTable) one(ctx context.Context, tx session, name string, part int32, suffix string) (entry, error) {
	found, err := o.find(ctx, tx, "name = ? AND part = ?"+suffix, name, part)
	if len(found) == 0 {
		return entry{}, cmp.Or(err, fmt.Errorf("the row of %s in table %s has been deleted", name, o.table.name))
	}
	return found[0], nil
}

// save writes an entry with a new state, and returns it with the next version. It fails with errFenced if the stored
// version has changed.
func (o *offsetsTable) save(ctx context.Context, tx session, e entry, state any) (entry, error) {
	text, err := json.Marshal(state)
	if err != nil {
		return e, err
	}
	e.state = string(text)
	result, err := o.statement("UPDATE @ SET version = version + 1, next_offset = ?, state = ? WHERE connector = ? AND name = ? AND part = ? AND version = ?",
		e.next, e.state, o.connector, e.name, e.part, e.version).exec(ctx, tx)
	if err != nil {
		return e, fmt.Errorf("write table %s: %w", o.table.name, err)
	}
	if n, err := result.RowsAffected(); n != 1 {
		return e, fmt.Errorf("partition %d of %s: %w", e.part, e.name, cmp.Or(err, errFenced))
	}
	e.version++
	return e, nil
}

func stateOf[T tableState | cursorState](e entry) (state T, err error) {
	if err := json.Unmarshal([]byte(e.state), &state); err != nil {
		return state, fmt.Errorf("the state of %s in the table of offsets: %w", e.name, err)
	}
	return state, nil
}
