// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
)

// A state determines what the source does with a table's next rows in the binary log.
type state string

const (
	following state = "following" // send the rows; the table's definition is valid
	due       state = "snapshot"  // skip the rows; a coming snapshot will have them
	created   state = "created"   // a new table: find its definition, send a truncation event, then the rows
	altered   state = "altered"   // find the table's new definition, then send the rows
	rowless   state = "rowless"   // skip the rows; the table is a sequence
)

// A tablePosition is a table's state, as stored in the offsets.
type tablePosition struct {
	State state `json:"state"`
	Since point `json:"since"` // the log position of the snapshot; earlier events are skipped
	// Excluded lists the columns left out of the table's events. They stay out until the next snapshot, even if the
	// options no longer exclude them. Otherwise a column that was dropped, and therefore removed from the options,
	// would leak from the unread part of the log.
	Excluded []string `json:"excluded,omitempty"`
	definition
}

// A table is a captured table.
type table struct {
	name name
	tablePosition

	fields  []field
	events  *change.Table
	checked *replication.TableMapEvent // the last table map that matched the definition
}

// fits reports whether a table map, the log event that lists the column types of the following rows, matches the
// table's columns.
func (t *table) fits(m *replication.TableMapEvent) bool {
	if len(m.ColumnType) != len(t.fields)+t.Hidden {
		return false
	}
	for i := range t.fields {
		if !t.fields[i].hasWireType(m.ColumnType[i]) {
			return false
		}
	}
	return true
}

// A catalog stores the tables in the connector's offsets: one [connect.Part] per table, and one for the list of names.
//
// Any call of [connect.Output.Mark] may commit. So after every single change, the stored state must be one from which a
// restarted source can resume.
type catalog struct {
	out    connect.Output
	server *server
	prefix string
	filter filter
	tables map[name]*table
}

type tableNames struct {
	Tables []name `json:"tables"`
}

func (c *catalog) part(n name) connect.Part {
	text, _ := json.Marshal(map[string]string{"server": c.prefix, "db": n.Database, "table": n.Table}) // strings always encode
	return connect.Part(text)
}

func (c *catalog) namesPart() connect.Part { return connect.PartOf("tables", c.prefix) }

func (c *catalog) load() error {
	var names tableNames
	if _, err := c.out.Position(c.namesPart(), &names); err != nil {
		return err
	}
	for _, n := range names.Tables {
		t := &table{name: n}
		found, err := c.out.Position(c.part(n), &t.tablePosition)
		if err == nil && found {
			c.tables[n], err = t, c.adopt(t, t.definition)
		}
		if err != nil {
			return fmt.Errorf("offset of table %v: %w", n, err)
		}
	}
	return nil
}

// adopt gives a table a definition, without storing it.
func (c *catalog) adopt(t *table, d definition) (err error) {
	t.definition, t.fields, t.checked = d, make([]field, len(d.Columns)), nil
	var columns []change.Column
	for i, one := range d.Columns {
		if t.fields[i], err = newField(one); err != nil {
			return err
		}
		t.fields[i].charset = c.server.charset(one.Charset)
		t.fields[i].excluded = c.excludes(t.name, one.Name) || slices.Contains(t.Excluded, one.Name)
		if !t.fields[i].excluded {
			columns = append(columns, change.Column{Name: one.Name, Type: t.fields[i].changeType, Native: one.Native, Key: one.Key})
		} else if one.Key && c.filter.has(t.name) && c.excludes(t.name, one.Name) {
			return fmt.Errorf("the column lists leave out %s, a part of the key, which events need: include it, or exclude the table", quote(one.Name))
		}
	}
	t.events = c.events(t.name, columns)
	return nil
}

func (c *catalog) events(n name, columns []change.Column) *change.Table {
	return change.NewTable(change.Origin{Connector: "mysql", Name: c.prefix, Database: n.Database, Table: n.Table}, columns)
}

// relabel repairs the allowed values (labels) of ENUM and SET columns. The information schema shows some characters as
// "?", so relabel takes such labels from the table map m instead.
func (c *catalog) relabel(t *table, m *replication.TableMapEvent) error {
	for i, one := range t.Columns {
		if len(m.ColumnName) == 0 || !strings.Contains(one.Native, "?") {
			continue
		}
		labels, err := c.server.labelsIn(m, i, one.Charset)
		if err != nil {
			return err
		}
		t.fields[i].labels = labels
	}
	return nil
}

// set stores the state of a table.
func (c *catalog) set(t *table, s state) error {
	if t.State = s; s == following {
		t.Excluded = t.excluded()
	}
	return c.out.Mark(c.part(t.name), t.tablePosition)
}

// put stores the state s for the named tables, and adds the tables that are new.
func (c *catalog) put(s state, names ...name) error {
	known := len(c.tables)
	for _, n := range names {
		if c.tables[n] == nil {
			c.tables[n] = &table{name: n, events: c.events(n, nil)}
		}
		if err := c.set(c.tables[n], s); err != nil {
			return err
		}
	}
	if len(c.tables) == known {
		return nil
	}
	return c.out.Mark(c.namesPart(), tableNames{c.names()})
}

// forget removes a table. Its name stays in the stored list of names until another table is added.
func (c *catalog) forget(n name) error {
	delete(c.tables, n)
	return c.out.Mark(c.part(n), nil)
}

func (c *catalog) names() []name { return slices.SortedFunc(maps.Keys(c.tables), name.compare) }
