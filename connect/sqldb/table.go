// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/connect/change"
)

// A table is a task's cached view of a target table.
type table struct {
	name   name
	id     string // the table's name in the offsets table
	stored name   // where rows are written: this table, or its staging table during a snapshot
	quoted string // the name in stored, quoted for SQL
	folds  bool   // column names are case-insensitive

	state   tableState // the state in the offsets table, as of version
	version int64      // the version of that state; the constant unread forces a refresh
	description
}

const unread = -1

// A description is a table's definition, as read from the database.
type description struct {
	columns     []*column // none if the table is missing
	byName      map[string]*column
	primary     []*column
	primaryName string
	unique      map[string][]*column // the indexes that an upsert can use
	tag         string               // a SQL comment that changes with the column types
	doubles     bool                 // some column stores decimals as doubles
	probeErr    error                // in the plain dialect, the error that was taken to mean "no such table"
}

// A column is a column of a target table.
type column struct {
	name, quoted string
	index        int
	declared     string      // the SQL type
	kind         change.Type // the kind of values that the type holds
	required     bool        // an INSERT must give a value
	generated    bool        // no statement may give a value
	// These fields each hold the SQL to put before and after a parameter, in order to compare it with the column. The
	// first is used to look up a key, and the second to find a row in a table without a key.
	equal, same [2]string

	scale        *int               // the decimal places that the column rounds to; nil if it does not round
	single       bool               // the column stores 32-bit floats
	inferred     bool               // the sink inferred the type from the first values
	double       bool               // the column stores decimals as doubles
	digits       *column            // the column with the exact digits, or nil; see digitsSuffix
	verbatim     bool               // the column stores dates and times as written
	checkElement func(string) error // validates an element of an array or range; may be nil
}

func (db *database) newTable(n name) *table {
	return &table{name: n, stored: n, id: n.String(), quoted: db.qualify(n), folds: db.foldsCase, version: unread}
}

// read loads the table's description from the database.
func (db *database) read(ctx context.Context, s session, t *table) error {
	t.description = description{byName: map[string]*column{}, unique: map[string][]*column{}}
	if err := db.describe(ctx, s, t); err != nil {
		t.version = unread
		return fmt.Errorf("describe table %s: %w", t.name, err)
	}
	types := xxhash.New()
	for _, c := range t.columns {
		c.quoted = db.quote(c.name)
		_, _ = types.WriteString(c.declared) // writing to a hash never fails
	}
	// Statements begin with this tag, so that their text changes with the column types. A driver that caches prepared
	// statements by text would otherwise keep the old parameter types.
	t.tag = fmt.Sprintf("/* %x */ ", types.Sum64())
	for _, own := range t.state.Columns {
		// MariaDB reports a JSON column as longtext.
		if c := t.column(own.Name); c != nil && own.Type == change.JSON && c.declared == "longtext" {
			c.kind = change.JSON
		} else if c != nil {
			c.inferred = own.Native == ""
		}
	}
	return nil
}

func (t *table) exists() bool { return len(t.columns) > 0 }

func (t *table) add(c column) *column {
	c.index, c.equal, c.same = len(t.columns), [2]string{" = "}, [2]string{" = "}
	t.columns = append(t.columns, &c)
	t.byName[c.name] = &c
	if t.folds {
		t.byName[foldASCII(c.name)] = &c
	}
	return &c
}

func (t *table) addToKey(index string, primary bool, name string) {
	c := t.column(name) // nil for an expression, which matches no key
	t.unique[index] = append(t.unique[index], c)
	if primary {
		t.primary, t.primaryName = append(t.primary, c), index
	}
}

// column returns the column that the database resolves a name to, or nil.
func (t *table) column(name string) *column {
	if c := t.byName[name]; c != nil || !t.folds {
		return c
	}
	return t.byName[foldASCII(name)]
}

// columnOf returns the column for a field of the parsed record o, or nil. Unless the record is a change event that
// declares its columns, a field "Name" also matches a column "name" or "NAME", because databases store an unquoted Name
// in one of these forms.
func (t *table) columnOf(o *op, field string) *column {
	if c := t.column(field); c != nil || o.shape != nil {
		return c
	}
	if c := t.byName[strings.ToLower(field)]; c != nil {
		return c
	}
	return t.byName[strings.ToUpper(field)]
}

// foldASCII lowercases only ASCII letters, as SQLite does.
func foldASCII(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// keyName returns the column name for a field of a record's key. A key that is not a JSON object has no field names. It
// goes to the primary key's column if there is exactly one, and otherwise to a column named "key".
func (t *table) keyName(field string) string {
	switch {
	case field != scalarKey:
		return field
	case len(t.primary) == 1:
		return t.primary[0].name
	}
	return "key"
}

// canUpsert reports whether a single upsert statement can write rows that have the given columns and key.
func (t *table) canUpsert(key, given []*column) bool {
	if slices.ContainsFunc(t.columns, func(c *column) bool { return c.required && !c.generated && !slices.Contains(given, c) }) {
		return false // the database would check NOT NULL before it finds the existing row
	}
	for _, index := range t.unique {
		if len(index) == len(key) && !slices.ContainsFunc(index, func(c *column) bool { return !slices.Contains(key, c) }) {
			return true
		}
	}
	return false
}
