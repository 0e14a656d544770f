// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/changeop"
)

// An Event is a [change.Event] whose rows are parsed into fields.
type Event struct {
	Op            change.Op
	Before, After Row   // nil if the event has null there
	Time          int64 // ms since the Unix epoch; 0 if the event has no time
	Source        Row
	Columns       Value // nil if the event has no "columns"
	Withheld      bool  // a column was dropped from a row because it held Debezium's placeholder for "unchanged"
	Debezium      bool  // the event is from Debezium, which sends a truncation to only one partition
}

// BeginsSnapshot reports whether the event is the truncation that begins a snapshot. The snapshot's rows and a
// [change.SnapshotEnd] follow such an event.
func (e *Event) BeginsSnapshot() bool {
	return e.Op == change.Truncate && e.Source.Get("snapshot").Text() == change.SnapshotFirst && !e.Debezium
}

// CompletesSnapshot reports whether the event ends a snapshot in which the source rejected no row.
func (e *Event) CompletesSnapshot() bool {
	return e.Op == change.SnapshotEnd && e.Source.Get("snapshot").Text() == change.SnapshotLast
}

// Event parses a value's fields as a change event. ok is false if they are a plain row.
func (p *Parser) Event(value Row) (e Event, ok bool, err error) {
	if e.Op = change.Op(changeop.Of(value.Get)); e.Op == "" {
		return e, false, nil
	}
	e.Time, _ = strconv.ParseInt(string(value.Get("ts_ms")), 10, 64) // 0 if it is not a number
	if columns := value.Get("columns"); !columns.Null() {
		e.Columns = columns
	}
	if e.Source, err = p.member(&e, value, "source"); err != nil {
		return e, true, err
	}
	e.Debezium = change.FromDebezium(e.Source.Get)
	if e.Before, err = p.member(&e, value, "before"); err != nil {
		return e, true, err
	}
	if e.After, err = p.member(&e, value, "after"); err != nil {
		return e, true, err
	}
	if e.After == nil && e.Op != change.Delete && e.Op != change.Truncate && e.Op != change.SnapshotEnd {
		return e, true, fmt.Errorf(`the change event %q has no "after"`, e.Op)
	}
	return e, true, nil
}

func (p *Parser) member(e *Event, value Row, name string) (Row, error) {
	object := value.Get(name)
	if object.Null() {
		return nil, nil
	}
	row, err := p.Row(object)
	if err != nil {
		return nil, fmt.Errorf("%q of the change event: %w", name, err)
	}
	return slices.DeleteFunc(row, func(f Field) bool {
		withheld := change.IsUnavailable(f.Value)
		e.Withheld = e.Withheld || withheld
		return withheld
	}), nil
}
