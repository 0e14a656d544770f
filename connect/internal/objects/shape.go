// SPDX-License-Identifier: Apache-2.0

package objects

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// A shaper converts a record to a row of an output file. A row is JSON without a line break.
type shaper struct {
	table    bool // the output is a table (Parquet): rows must be objects, and change events are flattened
	metadata bool

	value, row []byte
	parser     rows.Parser
	declared   []byte // the last event's columns
	names      []string
}

// shape returns a record's row, or nil if the record is skipped. If the record is a change event that lists its table's
// columns, shape returns that list as declared. Both results are valid until the next call.
func (s *shaper) shape(r *connect.Record) (row, declared []byte, err error) {
	if r.Value == nil && !s.metadata {
		return nil, nil, nil
	}
	if s.value, err = formats.AppendJSON(s.value[:0], r.Value); err != nil || !s.table && !s.metadata {
		return s.value, nil, err
	}
	event, isEvent, err := s.event()
	if err != nil {
		return nil, nil, err
	}
	s.row = append(s.row[:0], '{')
	switch {
	case isEvent:
		if err := s.addEvent(event); err != nil {
			return nil, nil, err
		}
	case r.Value == nil:
		s.add("__tombstone", []byte("true"))
	case s.value[0] != '{':
		s.add("value", s.value)
	default:
		s.row = append(s.row, s.value[1:len(s.value)-1]...)
	}
	if s.metadata {
		s.add("__key", nil)
		if s.row, err = formats.AppendJSON(s.row, r.Key); err != nil {
			return nil, nil, fmt.Errorf("key: %w", err)
		}
		s.addNumber("__partition", int64(r.Partition))
		s.addNumber("__timestamp", r.Timestamp)
	}
	if s.metadata || isEvent {
		s.addNumber("__offset", r.Offset)
	}
	s.row = append(s.row, '}')
	return s.row, event.Columns, nil
}

func (s *shaper) event() (rows.Event, bool, error) {
	if !s.table || s.value[0] != '{' || !bytes.Contains(s.value, []byte(`"op":"`)) {
		return rows.Event{}, false, nil
	}
	fields, err := s.parser.Row(s.value)
	if err != nil {
		return rows.Event{}, false, err
	}
	return s.parser.Event(fields)
}

func (s *shaper) add(name string, value []byte) {
	if len(s.row) > 1 {
		s.row = append(s.row, ',')
	}
	s.row, _ = jsontext.AppendQuote(s.row, name) // names come from valid JSON
	s.row = append(append(s.row, ':'), value...)
}

func (s *shaper) addNumber(name string, n int64) {
	s.add(name, nil)
	s.row = strconv.AppendInt(s.row, n, 10)
}

// addEvent flattens a change event. It adds the fields of the new row, or of the deleted row, plus the metadata that a
// reader needs to apply the change.
func (s *shaper) addEvent(e rows.Event) error {
	row := e.After
	if e.Op == change.Delete {
		row = e.Before
	}
	for _, f := range row {
		s.add(f.Name, f.Value)
	}
	s.add("__op", []byte(`"`+e.Op+`"`))
	s.addNumber("__ts_ms", e.Time)
	if mark := e.Source.Get("snapshot"); mark != nil && (e.BeginsSnapshot() || e.Op == change.SnapshotEnd) {
		// Mark the start and end of a snapshot, so that readers can keep the old rows until the snapshot has ended.
		s.add("__snapshot", mark)
	}
	if e.Op != change.Update {
		return nil
	}
	if e.Before != nil {
		s.add("__before", []byte("{"))
		for i, f := range e.Before {
			s.row = append(append(s.appendItem(i, f.Name), ':'), f.Value...)
		}
		s.row = append(s.row, '}')
	}
	return s.addUnchanged(e)
}

// addUnchanged adds the field "__unchanged", which lists the columns that an update omits. Without the list, a reader
// of the table could not distinguish them from nulls.
func (s *shaper) addUnchanged(e rows.Event) error {
	if !bytes.Equal(s.declared, e.Columns) {
		var columns []change.Column
		if err := json.Unmarshal(e.Columns, &columns); err != nil && e.Columns != nil {
			return fmt.Errorf(`"columns" of the change event: %w`, err)
		}
		s.declared, s.names = append(s.declared[:0], e.Columns...), s.names[:0]
		for _, c := range columns {
			s.names = append(s.names, c.Name)
		}
	}
	if len(e.After) >= len(s.names) {
		return nil
	}
	s.add("__unchanged", []byte("["))
	n := 0
	for _, name := range s.names {
		if e.After.Get(name) == nil {
			s.row, n = s.appendItem(n, name), n+1
		}
	}
	s.row = append(s.row, ']')
	return nil
}

// appendItem returns the row with name appended as item i of an array or object.
func (s *shaper) appendItem(i int, name string) []byte {
	row := s.row
	if i > 0 {
		row = append(row, ',')
	}
	row, _ = jsontext.AppendQuote(row, name) // names come from valid JSON
	return row
}
