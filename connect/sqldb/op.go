// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

// An action is a record's effect on its table.
type action uint8

const (
	skip action = iota // only the offset moves
	put
	remove
	truncate
	snapshotEnd // a snapshot ends
)

// alone reports whether a record with this action is written in a transaction of its own.
func (a action) alone() bool { return a == truncate || a == snapshotEnd }

// An op is a parsed record.
type op struct {
	record   connect.Record
	from     *cursor
	action   action
	table    name
	key      rows.Row // nil if the record has no key
	row      rows.Row
	before   rows.Row // the row that an event changes or deletes, or nil
	scalar   bool     // the value is not an object
	parseErr error    // why parsing failed; cleared when the record is rejected

	event    bool
	debezium bool
	// snapshot marks the events of a snapshot: its beginning, its rows and its end. The end is marked only if the
	// source rejected none of the snapshot's rows.
	snapshot bool
	// source is the table that the event comes from in the source database. A tombstone names no table, so it takes the
	// table of the event before it.
	source string
	shape  *shape // nil if the event has no columns
	time   int64  // ms since the Unix epoch
}

func (o op) unreadable() bool { return o.parseErr != nil }

// A shape is the schema of the source table, as change events declare it. Events with equal columns share one shape.
type shape struct {
	Connector string          `json:"connector"`
	Columns   []change.Column `json:"columns"`
	key       []string
}

// scalarKey is the field name given to a record key that is not a JSON object. No real column can have this name.
const scalarKey = "\x00"

// A reader parses records into ops.
type reader struct {
	Sink
	dialect *dialect
	parser  rows.Parser
	shapes  map[string]*shape  // cached by their JSON
	names   map[[2]string]name // target table names, cached by topic and source table
}

// cacheLimit bounds each of a task's caches of shapes, names and tables. A cache that reaches this size is cleared.
const cacheLimit = 10000

// read parses o.record into o. The field o.from must already be set.
func (r *reader) read(o *op) (err error) {
	o.time = o.record.Timestamp
	switch value := o.record.Value; {
	case value == nil:
		if r.Mode == "insert" || r.Tombstones == "ignore" || o.record.Key == nil {
			return nil
		}
		o.action, o.source = remove, o.from.source
	case rows.IsObject(value):
		err = r.readObject(o)
	default:
		o.action, o.scalar, o.row = put, true, rows.Row{{Name: r.ValueColumn}}
		o.row[0].Value, err = rows.Scalar(value)
	}
	if err != nil {
		return fmt.Errorf("value: %w", err)
	}
	if r.Mode == "upsert" && (o.action == put || o.action == remove) {
		if o.key, err = r.readKey(o); err != nil {
			return fmt.Errorf("key: %w", err)
		}
	}
	if o.action == remove && o.key == nil && len(o.before) == 0 {
		return errors.New(`the deletion has neither a key nor a row "before"`)
	}
	o.table, err = r.tableOf(o)
	return err
}

func (r *reader) readObject(o *op) (err error) {
	o.action = put
	if o.row, err = r.parser.Row(o.record.Value); err != nil || r.Mode == "insert" {
		return err
	}
	e, ok, err := r.parser.Event(o.row)
	if !ok || err != nil {
		return err
	}
	o.event, o.debezium, o.row, o.time = true, e.Debezium, e.After, cmp.Or(e.Time, o.time)
	if table := e.Source.Get("table"); !table.Null() && strings.Contains(r.Table, "${table}") {
		o.source = table.Text()
		o.from.source = o.source
	}
	o.snapshot = e.Op == change.Read || e.BeginsSnapshot() || e.CompletesSnapshot()
	switch e.Op {
	case change.Read, change.Create:
	case change.Update:
		if o.before = e.Before; o.before == nil {
			o.before = rows.Row{} // a keyless update must not look like an insert
		}
	case change.Delete:
		o.action, o.before, o.row = remove, e.Before, nil
	case change.Truncate:
		o.action = truncate
	case change.SnapshotEnd:
		o.action = snapshotEnd
	}
	if o.action.alone() && r.Truncations == "ignore" {
		o.action = skip
	}
	if e.Columns != nil {
		o.shape, err = r.shapeOf(e)
	}
	return err
}

func (r *reader) shapeOf(e rows.Event) (*shape, error) {
	connector := e.Source.Get("connector").Text()
	if s := r.shapes[string(e.Columns)]; s != nil && s.Connector == connector {
		return s, nil
	}
	s := &shape{Connector: connector}
	if err := json.Unmarshal(e.Columns, &s.Columns); err != nil {
		return nil, fmt.Errorf(`"columns" of the change event: %w`, err)
	}
	for i, c := range s.Columns {
		if err := r.dialect.checkName(c.Name); err != nil {
			return nil, err
		}
		if r.KeyFields != nil {
			s.Columns[i].Key = slices.Contains(r.KeyFields, c.Name)
		}
		if s.Columns[i].Key {
			s.key = append(s.key, c.Name)
		}
	}
	if len(s.Columns) == 0 {
		return nil, nil
	}
	if len(r.shapes) >= cacheLimit {
		clear(r.shapes)
	}
	r.shapes[string(e.Columns)] = s
	return s, nil
}

// readKey returns the fields that identify the op's row, or nil.
func (r *reader) readKey(o *op) (rows.Row, error) {
	names := r.KeyFields
	if names == nil && o.shape != nil {
		if names = o.shape.key; names == nil {
			return nil, nil
		}
	}
	if key, missing := pick(names, o.row); names != nil && missing == "" {
		return key, nil
	}
	own, err := r.recordKey(o.record.Key)
	if err != nil || names == nil {
		return own, err
	}
	if len(names) == 1 && len(own) == 1 && own[0].Name == scalarKey {
		own[0].Name = names[0]
	}
	key, missing := pick(names, o.row, o.before, own)
	if missing != "" {
		return nil, fmt.Errorf("neither the value nor the key has the field %q", missing)
	}
	return key, nil
}

func (r *reader) recordKey(key []byte) (rows.Row, error) {
	if key == nil {
		return nil, nil
	}
	if rows.IsObject(key) {
		if fields, err := r.parser.Row(key); err == nil && len(fields) > 0 {
			return fields, nil
		}
	}
	// Treat the key as text even if it looks like a number, because the next key may not.
	text, err := rows.Scalar(key)
	if err == nil && text.Kind() != '"' {
		text, err = rows.Quote(key)
	}
	return rows.Row{{Name: scalarKey, Value: text}}, err
}

// pick returns the named fields, taking each from the first row that has it. If a field is in none of the rows, pick
// returns its name.
func pick(names []string, from ...rows.Row) (picked rows.Row, missing string) {
	picked = make(rows.Row, len(names))
	for i, name := range names {
		picked[i].Name = name
		for _, row := range from {
			if picked[i].Value == nil {
				picked[i].Value = row.Get(name)
			}
		}
		if picked[i].Value == nil {
			return nil, name
		}
	}
	return picked, ""
}

func (r *reader) tableOf(o *op) (name, error) {
	id := [2]string{o.record.Topic, o.source}
	if n, ok := r.names[id]; ok {
		return n, nil
	}
	n := r.tableName(o.record.Topic, o.source)
	if strings.EqualFold(n.table, parseName(r.Offsets).table) {
		return n, fmt.Errorf("%s is the name of the table of offsets", n.table)
	}
	if err := cmp.Or(r.dialect.checkName(n.table), r.dialect.checkName(cmp.Or(n.schema, n.table))); err != nil {
		return n, fmt.Errorf("table: %w", err)
	}
	if len(r.names) >= cacheLimit {
		clear(r.names)
	}
	r.names[id] = n
	return n, nil
}
