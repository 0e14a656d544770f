// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"encoding/json/jsontext"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/encoding/formats"
)

// A row holds the cells of one row by their meaning. A cell is nil if the row lacks its column.
type row struct {
	fields                        []jsontext.Value // by the index of the value's field
	keys                          []jsontext.Value // by the index in the option key
	time, tombstone, bytes, value jsontext.Value
	others                        []member // the cells that have no meaning of their own
}

type member struct {
	name string
	cell jsontext.Value
}

// A column says where the cells of a column go.
type column struct {
	name    string
	field   int  // -1: none
	exact   bool // the name is that of the field
	slots   []*jsontext.Value
	isOther bool
}

// mostColumns bounds the columns that are remembered, because the members of a map may have any number of names.
const mostColumns = 4096

// A splitter splits the rows of one file into their cells.
type splitter struct {
	in      *input
	row     row
	members formats.Members
	columns map[string]*column
	names   []string // of the columns, in their order
}

func newSplitter(in *input) *splitter {
	return &splitter{
		in: in, columns: map[string]*column{},
		row: row{fields: make([]jsontext.Value, len(in.values.fields)), keys: make([]jsontext.Value, len(in.keyNames))},
	}
}

// split fills s.row. A JSON value that is not an object is the record's value.
func (s *splitter) split(text jsontext.Value) error {
	r := &s.row
	clear(r.fields)
	clear(r.keys)
	r.time, r.tombstone, r.bytes, r.value, r.others = nil, nil, nil, nil, r.others[:0]
	if text.Kind() != '{' {
		r.value = text
		return nil
	}
	return s.members.Each(text, func(name []byte, cell jsontext.Value) error {
		c := s.columns[string(name)]
		if c == nil {
			c = s.classify(string(name))
		}
		for _, slot := range c.slots {
			*slot = cell
		}
		if c.field >= 0 && (c.exact || r.fields[c.field] == nil) {
			r.fields[c.field] = cell
		}
		if c.isOther {
			r.others = append(r.others, member{c.name, cell})
		}
		return nil
	})
}

func (s *splitter) classify(name string) *column {
	c, r, in := &column{name: name, field: -1}, &s.row, s.in
	reserved := slices.Contains([]string{keyColumn, timeColumn, tombstoneColumn, bytesColumn, "__partition", "__offset"}, name)
	claim := func(wanted string, slot *jsontext.Value) {
		if name == wanted || !reserved && wanted != "" && wanted[0] != '_' && wanted != none && sameName(name, wanted) {
			c.slots = append(c.slots, slot)
		}
	}
	for i, key := range in.keyNames {
		claim(key, &r.keys[i])
	}
	claim(in.timeName, &r.time)
	claim(in.valueName, &r.value)
	claim(tombstoneColumn, &r.tombstone)
	claim(bytesColumn, &r.bytes)
	if !reserved {
		c.field, c.exact = in.values.fieldFor(name)
		c.isOther = c.field < 0 && (c.slots == nil || in.values.untyped())
	}
	if len(s.names) < mostColumns {
		s.columns[name], s.names = c, append(s.names, name)
	}
	return c
}

// lacks returns the error for a row without a value in a column that it needs.
func (s *splitter) lacks(name string, cell jsontext.Value) error {
	if cell != nil {
		return fmt.Errorf("its column %q is empty", name)
	}
	return unknown("column", name, "the columns are", s.names)
}

// unfilled returns the required fields that no column so far has filled, and the columns that have had no use.
func (s *splitter) unfilled() (fields, unused []string) {
	filled := make([]bool, len(s.row.fields))
	for _, name := range s.names {
		if c := s.columns[name]; c.field >= 0 {
			filled[c.field] = true
		} else if c.isOther {
			unused = append(unused, name)
		}
	}
	for i, f := range s.in.values.fields {
		if !filled[i] && !f.optional {
			fields = append(fields, f.name)
		}
	}
	return fields, unused
}
