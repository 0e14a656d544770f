// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	proto "github.com/go-mysql-org/go-mysql/mysql"
)

// A definition is a table's schema, as the server reports it.
type definition struct {
	Columns []column `json:"columns,omitempty"` // empty if there is no such table
	Hidden  int      `json:"hidden,omitempty"`  // extra columns that MariaDB logs for UNIQUE ... USING HASH
	engine  string
	rowless bool // the name belongs to a sequence or a view, which has no rows to capture
}

func (d definition) equal(other definition) bool {
	return slices.Equal(d.Columns, other.Columns) && d.Hidden == other.Hidden
}

func (d definition) has(name string) bool {
	return slices.ContainsFunc(d.Columns, func(c column) bool { return c.Name == name })
}

// define returns the current definition of a table, and a log position at which that definition is valid. If there is
// no such table, define returns an empty definition and the end of the log as of just before the lookup.
func (s *server) define(n name) (d definition, at point, err error) {
	if at, err = s.logEnd(); err != nil {
		return d, at, err
	}
	if err = s.exec("START TRANSACTION READ ONLY"); err != nil {
		return d, at, err
	}
	if err = s.lockMetadata(n); err == nil {
		if d, err = s.describe(n); err == nil {
			at, err = s.logEnd()
		}
	} else if isGone(err) {
		err = nil
	} else if code(err) == proto.ER_TABLEACCESS_DENIED_ERROR {
		err = fmt.Errorf("grant SELECT on the table, or exclude it: %w", err)
	}
	return d, at, errors.Join(err, s.exec("ROLLBACK"))
}

// lockMetadata keeps others from altering a table until the transaction ends. It fails unless the user may read all
// columns.
func (c *conn) lockMetadata(n name) error { return c.exec("SELECT * FROM " + n.quoted() + " LIMIT 0") }

func isGone(err error) bool {
	return code(err) == proto.ER_NO_SUCH_TABLE || code(err) == proto.ER_BAD_DB_ERROR
}

// queryInfoSchema selects the rows about table n from the information schema.
func (s *server) queryInfoSchema(n name, what, more string) ([][]string, error) {
	return s.query("SELECT "+what+" WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? "+more, n.Database, n.Table)
}

func (s *server) describe(n name) (d definition, err error) {
	tables, err := s.queryInfoSchema(n, "TABLE_TYPE, ENGINE FROM information_schema.TABLES", "")
	switch {
	case err != nil || len(tables) == 0:
		return d, err
	case tables[0][0] == "SYSTEM VERSIONED":
		return d, errors.New("the connector can't read a table WITH SYSTEM VERSIONING: add it to table.exclude.list")
	case tables[0][0] != "BASE TABLE":
		return definition{rowless: true}, nil
	}
	d.engine = tables[0][1]
	indexes, err := s.queryInfoSchema(n, "INDEX_NAME, COLUMN_NAME, INDEX_TYPE, SEQ_IN_INDEX FROM information_schema.STATISTICS", "")
	if err != nil {
		return d, err
	}
	key := map[string]bool{}
	for _, index := range indexes {
		if index[0] == "PRIMARY" {
			key[index[1]] = true
		} else if index[2] == "HASH" && index[3] == "1" && d.engine != "MEMORY" {
			d.Hidden++
		}
	}
	columns, err := s.queryInfoSchema(n, "COLUMN_NAME, COLUMN_TYPE, CHARACTER_SET_NAME FROM information_schema.COLUMNS", "ORDER BY ORDINAL_POSITION")
	for _, c := range columns {
		d.Columns = append(d.Columns, column{c[0], c[1], c[2], key[c[0]]})
	}
	return d, err
}

// checkCapturable returns an error if the server does not log a table's changes. It also warns if the values of an ENUM
// or SET column may come out wrong, because the information schema shows some characters as "?".
func (s *server) checkCapturable(n name, d definition) error {
	for _, c := range d.Columns {
		if strings.Contains(c.Native, "?") && c.Charset == "utf8mb4" && s.settings["binlog_row_metadata"] != "FULL" {
			s.log.Warn("if a ? in these labels stands for a character such as an emoji, changes will have the ?: "+
				"SET GLOBAL binlog_row_metadata = 'FULL'", "table", n, "column", c.Name, "type", c.Native)
		}
	}
	return s.checkLogged(n.Database)
}
