// SPDX-License-Identifier: Apache-2.0

// Package columnar translates between JSON rows and Parquet.
//
// It writes flat tables whose columns are all nullable. No value loses a digit: if a column can't hold a value, the
// column's type changes. When reading, it also supports nested tables.
package columnar

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/formats"
)

const (
	mostColumns = 4096
	mostSchemas = 1024 // cached per task
)

// A Column is a column of a table. Its Type is "" as long as all its values have been null.
type Column struct {
	Name      string      `json:"name"`
	Type      change.Type `json:"type,omitempty"`
	Precision int         `json:"precision,omitempty"` // of a decimal
	Scale     int         `json:"scale,omitempty"`
	Large     bool        `json:"large,omitempty"` // the column has held an integer that does not fit a double

	declared bool // a change event declared the column, so its values have the formats of package change
}

// A Schema lists the columns of one Parquet file. While the file is being filled, columns may be added and integer
// columns may become doubles. Any other change would not fit the earlier rows, so it starts a new Schema and file.
type Schema struct {
	columns  []Column
	index    map[string]int
	declared bool
}

func newSchema(columns []Column, declared bool) *Schema {
	s := &Schema{columns: slices.Clone(columns), index: map[string]int{}, declared: declared}
	for i, c := range columns {
		s.index[c.Name] = i
	}
	return s
}

// Columns returns a copy of the columns.
func (s *Schema) Columns() []Column { return slices.Clone(s.columns) }

// Declared reports whether the schema comes from change events.
func (s *Schema) Declared() bool { return s.declared }

// Schemas holds the current schemas of a task's topics. The zero value is ready to use.
type Schemas struct {
	byTopic map[string]map[string]*Schema // by topic, then by the JSON of the declared columns
	count   int
	members formats.Members
	values  values
}

// Restore sets the inferred schema of a topic, unless it has one.
func (all *Schemas) Restore(topic string, columns []Column) {
	if all.byTopic[topic][""] == nil {
		all.set(topic, nil, newSchema(columns, false))
	}
}

func (all *Schemas) set(topic string, declared []byte, s *Schema) {
	if all.count++; all.byTopic == nil || all.count > mostSchemas {
		all.byTopic, all.count = map[string]map[string]*Schema{}, 1
	}
	if all.byTopic[topic] == nil {
		all.byTopic[topic] = map[string]*Schema{}
	}
	all.byTopic[topic][string(declared)] = s
}

// Fit returns the topic's schema, changed as needed to hold a row. The parameter declared is the "columns" member of a
// change event, or nil.
func (all *Schemas) Fit(topic string, declared, row []byte) (*Schema, error) {
	s := all.byTopic[topic][string(declared)]
	if s == nil {
		columns, err := Declared(declared)
		if err != nil {
			return nil, err
		}
		s = newSchema(columns, declared != nil)
		all.set(topic, declared, s)
	}
	was, had := s, len(s.columns)
	all.values.reset()
	err := all.members.Each(row, func(name []byte, value jsontext.Value) error {
		i, ok := s.index[string(name)]
		if !ok {
			if i = len(s.columns); i == mostColumns {
				return fmt.Errorf("its field %q would be column %d: Parquet is for rows with the same fields", name, i+1)
			}
			s.index[string(name)], s.columns = i, append(s.columns, Column{Name: string(name)})
		}
		c, keeps := all.values.widen(s.columns[i], value)
		if !keeps && s == was {
			s = newSchema(s.columns, s.declared)
		}
		s.columns[i] = c
		return nil
	})
	if err != nil || s != was {
		was.cut(had)
	}
	if err == nil && s != was {
		all.set(topic, declared, s)
	}
	return s, err
}

// cut removes the columns from index n on.
func (s *Schema) cut(n int) {
	for _, c := range s.columns[n:] {
		delete(s.index, c.Name)
	}
	s.columns = s.columns[:n]
}

// widen returns the narrowest column that holds both the new value and c's earlier values. The second result reports
// whether the new value can go into the same file as the earlier rows.
func (v *values) widen(c Column, value jsontext.Value) (_ Column, keeps bool) {
	if parsed, ok := v.of(&c, value); ok {
		const exact = 1 << 53
		c.Large = c.Large || c.Type == change.Int && !parsed.IsNull() && (parsed.Int64() > exact || parsed.Int64() < -exact)
		return c, true
	}
	next := Column{Name: c.Name, Type: v.typeOf(value)}
	switch {
	case c.Type == "":
		return v.widen(next, value)
	case c.Type == change.Int && next.Type == change.Float && !c.Large:
		return next, true
	case next.Type == change.Text || c.declared && c.Type != change.Int && c.Type != change.Decimal && c.Type != change.Bool:
		next.Type = change.Text
	default:
		next.Type = change.JSON
	}
	return next, false
}

var decimalSize = regexp.MustCompile(`\(\s*(\d+)\s*(?:,\s*(\d+)\s*)?\)`)

// Declared parses the member "columns" of a change event.
func Declared(text []byte) (columns []Column, _ error) {
	var all []change.Column
	if len(text) > 0 {
		if err := json.Unmarshal(text, &all); err != nil {
			return nil, fmt.Errorf(`"columns" of the change event: %w`, err)
		}
	}
	if len(all) > mostColumns {
		return nil, fmt.Errorf("the change event has more than %d columns", mostColumns)
	}
	for _, d := range all {
		if slices.ContainsFunc(columns, func(c Column) bool { return c.Name == d.Name }) {
			return nil, fmt.Errorf("the change event has the column %q twice", d.Name)
		}
		c := Column{Name: d.Name, Type: d.Type, declared: true}
		if size := decimalSize.FindStringSubmatch(d.Native); d.Type == change.Decimal && size != nil {
			c.Precision, _ = strconv.Atoi(size[1]) // a precision that is too large is handled below
			c.Scale, _ = strconv.Atoi(size[2])     // 0 if there is none
		}
		if d.Type == change.Decimal && (c.Precision < 1 || c.Precision > widestDecimal || c.Scale > c.Precision) {
			c = Column{Name: d.Name, Type: change.Text}
		}
		columns = append(columns, c)
	}
	return columns, nil
}
