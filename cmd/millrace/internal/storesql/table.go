// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A store is an element of GET /api/stores. An application of an older release sends only the name and the kind.
type store struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	Queryable bool   `json:"queryable"`
	Key       struct {
		Type    valueType `json:"type"`
		Exact   bool      `json:"exact"`
		Ordered bool      `json:"ordered"`
		Routed  bool      `json:"routed"`
	} `json:"key"`
	ValueType  valueType `json:"valueType"`
	Fields     []member  `json:"fields"`
	Indexes    []member  `json:"indexes"`
	WindowSize int64     `json:"windowSize"`
}

// A member is a field or an index.
type member struct {
	Name    string         `json:"name"`
	Type    valueType      `json:"type"`
	Default jsontext.Value `json:"default"`
}

// A Table is a store as SQL sees it.
type Table struct {
	Name    string
	Columns []*Column

	store           store
	fields, indexes map[string]int // positions in Columns, by the name in the API
	// The positions of other columns. The key is first. Without windows, start and end are noColumn.
	value, timestamp, start, end int
}

const (
	keyColumn = 0
	noColumn  = -2 // SQLite's number for the rowid is -1
)

// A Column is a column of a table.
type Column struct {
	Name   string
	Source Source
	Hidden bool // SELECT * omits it

	member
	verbatim bool // {"$bytes": ...} holds the bytes of a text
}

// A Source is the part of a row that a column shows.
type Source string

// The sources.
const (
	Key       Source = "key"
	Window    Source = "window"
	Value     Source = "value"
	Field     Source = "field"
	Timestamp Source = "timestamp"
	Index     Source = "index"
)

// TypeName returns the name of the column's type in the HTTP API.
func (c *Column) TypeName() string { return string(c.Type) }

// Kind returns the store's kind: "keyvalue", "window" or "session".
func (t *Table) Kind() string { return t.store.Kind }

func readTables(ctx context.Context, api API) ([]*Table, error) {
	body, err := api.Open(ctx, "/api/stores")
	if err != nil {
		return nil, err
	}
	defer body.Close()
	var stores []store
	if err := json.UnmarshalRead(body, &stores); err != nil {
		return nil, fmt.Errorf("list the stores: %w", err)
	}
	var tables []*Table
	taken := names{}
	for _, s := range stores {
		if !s.Queryable {
			continue
		}
		name := s.Name
		if strings.HasPrefix(lowerASCII(name), "sqlite_") { // reserved
			name = "store." + name
		}
		tables = append(tables, newTable(taken.take(name, "store."), s))
	}
	return tables, nil
}

// maxFields keeps a table below SQLite's 2,000 columns. Further fields are reached through the value.
const maxFields = 1000

func newTable(name string, s store) *Table {
	t := &Table{Name: name, store: s, fields: map[string]int{}, indexes: map[string]int{}, start: noColumn, end: noColumn}
	add := func(source Source, m member) int {
		m.Type = m.Type.known()
		t.Columns = append(t.Columns, &Column{Source: source, member: m, Hidden: source == Index, verbatim: source == Index})
		return len(t.Columns) - 1
	}
	add(Key, member{Name: "key", Type: s.Key.Type})
	t.Columns[keyColumn].verbatim = s.Key.Ordered
	if s.Kind != "keyvalue" {
		t.start = add(Window, member{Name: "window_start", Type: typeInteger})
		t.end = add(Window, member{Name: "window_end", Type: typeInteger})
	}
	for _, f := range s.Fields[:min(len(s.Fields), maxFields)] {
		t.fields[f.Name] = add(Field, f)
	}
	t.value = add(Value, member{Name: "value", Type: s.ValueType})
	t.Columns[t.value].Hidden = len(s.Fields) > 0
	t.timestamp = add(Timestamp, member{Name: "timestamp", Type: typeInteger})
	for _, index := range s.Indexes {
		t.indexes[index.Name] = add(Index, index)
	}
	t.nameColumns()
	return t
}

// nameColumns resolves conflicts of names. A field that is called "value" keeps its name, because avg(value) of a
// whole object would be 0 without an error.
func (t *Table) nameColumns() {
	taken := names{}
	prefixes := map[Source]string{Index: "index.", Field: "value.", Value: "whole_"}
	for _, source := range []Source{Key, Window, Timestamp, Index, Field, Value} {
		for _, c := range t.Columns {
			if c.Source == source {
				c.Name = taken.take(c.member.Name, prefixes[source])
			}
		}
	}
}

// names is a set of names. SQLite ignores the case of their ASCII letters.
type names map[string]bool

// take adds a name, with the prefix as often as is needed to make it new.
func (n names) take(name, prefix string) string {
	for n[lowerASCII(name)] {
		name = cmp.Or(prefix, "_") + name
	}
	n[lowerASCII(name)] = true
	return name
}

func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] += 'a' - 'A'
		}
	}
	return string(b)
}

// schema returns the declaration of the virtual table.
func (t *Table) schema() string {
	columns := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		columns[i] = quote(c.Name) + " " + c.Type.affinity()
		if c.Hidden {
			columns[i] += " HIDDEN"
		}
	}
	return "CREATE TABLE x(" + strings.Join(columns, ", ") + ")"
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

var plainName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// reserved are the keywords that SQLite does not accept as names.
var reserved = strings.Fields(`add all alter and as autoincrement between case check collate commit constraint create default
	deferrable delete distinct drop else escape except exists foreign from group having in index insert intersect into is
	isnull join limit not nothing notnull null on or order primary references returning select set table then to
	transaction union unique update using values when where`)

// Identifier returns a name as it is written in a statement.
func Identifier(name string) string {
	if plainName.MatchString(name) && !slices.Contains(reserved, lowerASCII(name)) {
		return name
	}
	return quote(name)
}
