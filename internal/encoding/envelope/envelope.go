// SPDX-License-Identifier: Apache-2.0

// Package envelope parses and rebuilds the envelope of a change-data-capture event: the JSON object around the "before"
// and "after" rows. It serves the connectors' transforms that change those rows. With [Plans], a transform prepares its
// work once for each table and set of columns.
package envelope

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/changeop"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// An Event is a parsed [change.Event] or Debezium event.
type Event struct {
	Op            change.Op
	Before, After jsondoc.Object // nil for null
	Fields        jsondoc.Object // all fields of the envelope
}

// Parse parses a record's value. It returns nil if the value is not a change event.
func Parse(value []byte) *Event {
	if !bytes.Contains(value, []byte(`"op"`)) {
		return nil
	}
	v, _ := jsondoc.Parse(value)
	fields := v.Fields(nil)
	op := changeop.Of(fields.Get)
	if op == "" {
		return nil
	}
	return &Event{change.Op(op), rowOf(fields.Get("before")), rowOf(fields.Get("after")), fields}
}

func rowOf(v jsondoc.Value) jsondoc.Object {
	if v.Kind() != jsondoc.KindObject {
		return nil
	}
	return v.Fields(make(jsondoc.Object, 0, 8))
}

// HasRow reports whether the event carries a row. Truncations and snapshot markers do not.
func (e *Event) HasRow() bool { return e.Before != nil || e.After != nil }

// Row returns the row after the change, or the one that was deleted.
func (e *Event) Row() jsondoc.Object {
	if e.After != nil {
		return e.After
	}
	return e.Before
}

// Source returns a field of the event's "source", or nil.
func (e *Event) Source(name string) jsondoc.Value { return e.Fields.Get("source").Get(name) }

// MarkIncomplete marks an end-of-snapshot event to show that rows were rejected.
func (e *Event) MarkIncomplete() {
	source := e.Fields.Get("source").Fields(nil).Set("snapshot", jsondoc.String(change.SnapshotIncomplete))
	e.Fields = e.Fields.Set("source", source.Value())
}

// Has reports whether the envelope has the named field.
func (e *Event) Has(name string) bool {
	return name == "before" || name == "after" || e.Fields.Get(name) != nil
}

// Value encodes the event into newly allocated memory.
func (e *Event) Value() jsondoc.Value {
	e.setRow("before", e.Before)
	e.setRow("after", e.After)
	return e.Fields.Set("op", jsondoc.String(e.Op)).Value()
}

func (e *Event) setRow(name string, row jsondoc.Object) {
	if row != nil {
		e.Fields = e.Fields.Set(name, row.Value())
	} else if e.Fields.Get(name) != nil {
		e.Fields = e.Fields.Set(name, jsondoc.Null)
	}
}

// Declare replaces the event's column list, if it has one, with a result of [Encode].
func (e *Event) Declare(columns jsondoc.Value) {
	if e.declares() {
		e.Fields = e.Fields.Set("columns", columns)
	}
}

func (e *Event) declares() bool { return e.Fields.Get("columns").Kind() == jsondoc.KindArray }

// Encode returns columns in the format of an event's "columns" field.
func Encode(columns []change.Column) jsondoc.Value {
	text, _ := json.Marshal(columns) // strings and bools always encode
	return text
}

// Unchanged reports whether the source omitted a column's value from the row.
func Unchanged(v jsondoc.Value) bool { return v == nil || change.IsUnavailable(v) }

// A Table describes the table of an event, as far as the event reveals it.
type Table struct {
	Topic string
	// Columns lists the columns that the event declares. If it declares none, they are the fields of its row, without
	// types.
	Columns []change.Column
	Typed   bool
	// Complete is false if the table may have more columns.
	Complete bool
}

// Table returns the table of the event, which is the value of r.
func (e *Event) Table(r *connect.Record) (Table, error) {
	t := Table{Topic: r.Topic, Typed: e.declares(), Complete: e.complete()}
	if t.Typed {
		if err := json.Unmarshal(e.Fields.Get("columns"), &t.Columns); err != nil {
			return t, fmt.Errorf(`"columns" of the change event: %w`, err)
		}
		return t, nil
	}
	key := jsondoc.Of(r.Key).Fields(nil)
	for _, f := range e.Row() {
		t.Columns = append(t.Columns, change.Column{Name: string(f.Name), Key: key.Get(string(f.Name)) != nil})
	}
	return t, nil
}

func (e *Event) complete() bool {
	return e.declares() || e.Op == change.Read || e.Op == change.Create || e.HasRow() && change.FromDebezium(e.Source)
}

// Index returns the position of a column, or -1.
func (t Table) Index(name string) int {
	return slices.IndexFunc(t.Columns, func(c change.Column) bool { return c.Name == name })
}

// IsKey reports whether a column is part of the primary key.
func (t Table) IsKey(name string) bool {
	i := t.Index(name)
	return i >= 0 && t.Columns[i].Key
}

// HasKey reports whether the table has a primary key.
func (t Table) HasKey() bool {
	return slices.ContainsFunc(t.Columns, func(c change.Column) bool { return c.Key })
}

// NoColumn returns the error for a name that the table lacks.
func (t Table) NoColumn(name string) error {
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = c.Name
	}
	return fmt.Errorf("the table of %s has no column %q, only %.300s", t.Topic, name, strings.Join(names, ", "))
}

// Plans caches a plan, of type P, for each table and set of columns. The zero value is ready to use.
type Plans[P any] struct {
	known map[string]P
	id    []byte
}

// maxPlans is the size at which the cache is cleared.
const maxPlans = 10_000

// For returns the plan for the table of the event e, which is the value of the record r. On a cache miss, the callback
// makes the plan. An error from the callback is a configuration error. It is wrapped as [connect.ErrUnavailable], so
// that no error policy skips the records or turns them into dead letters.
func (p *Plans[P]) For(r *connect.Record, e *Event, plan func(*Event, Table) (P, error)) (P, error) {
	p.id = append(append(append(p.id[:0], r.Topic...), 0), e.Fields.Get("columns")...)
	if !e.declares() {
		p.id = fmt.Append(p.id, e.complete())
		for _, f := range slices.Concat(e.Row(), jsondoc.Object{{}}, jsondoc.Of(r.Key).Fields(nil)) {
			p.id = append(append(p.id, f.Name...), 0)
		}
	}
	found, ok := p.known[string(p.id)]
	if ok {
		return found, nil
	}
	t, err := e.Table(r)
	if err != nil {
		return found, err
	}
	if found, err = plan(e, t); err != nil {
		return found, configError{err}
	}
	if p.known == nil || len(p.known) >= maxPlans {
		p.known = map[string]P{}
	}
	p.known[string(p.id)] = found
	return found, nil
}

type configError struct{ error }

func (e configError) Unwrap() []error { return []error{e.error, connect.ErrUnavailable} }
