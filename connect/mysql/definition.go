// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	proto "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// A definition is what the server says of a table.
type definition struct {
	Columns []column `json:"columns,omitempty"` // none: there is no such table
	Hidden  int      `json:"hidden,omitempty"`  // the log has so many more, for MariaDB's UNIQUE ... USING HASH
	engine  string
	rowless bool // a sequence or a view
}

func (d definition) equal(other definition) bool {
	return slices.Equal(d.Columns, other.Columns) && d.Hidden == other.Hidden
}

// define returns the definition of a table, and a point of the log at which it holds. If there is no table, the point
// is one before the server said so.
func (s *server) define(n name) (d definition, at point, err error) {
	if at, err = s.logEnd(); err != nil {
		return d, at, err
	}
	if err = s.exec("START TRANSACTION READ ONLY"); err != nil {
		return d, at, err
	}
	if err = s.hold(n); err == nil {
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

// hold keeps others from altering a table until the transaction ends. It fails unless the user may read all columns.
func (c *conn) hold(n name) error { return c.exec("SELECT * FROM " + n.quoted() + " LIMIT 0") }

func isGone(err error) bool {
	return code(err) == proto.ER_NO_SUCH_TABLE || code(err) == proto.ER_BAD_DB_ERROR
}

// about selects from a table of the information schema.
func (s *server) about(n name, what, more string) ([][]string, error) {
	return s.query("SELECT "+what+" WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? "+more, n.Database, n.Table)
}

func (s *server) describe(n name) (d definition, err error) {
	tables, err := s.about(n, "TABLE_TYPE, ENGINE FROM information_schema.TABLES", "")
	switch {
	case err != nil || len(tables) == 0:
		return d, err
	case tables[0][0] == "SYSTEM VERSIONED":
		return d, errors.New("the connector can't read a table WITH SYSTEM VERSIONING: add it to table.exclude.list")
	case tables[0][0] != "BASE TABLE":
		return definition{rowless: true}, nil
	}
	d.engine = tables[0][1]
	indexes, err := s.about(n, "INDEX_NAME, COLUMN_NAME, INDEX_TYPE, SEQ_IN_INDEX FROM information_schema.STATISTICS", "")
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
	columns, err := s.about(n, "COLUMN_NAME, COLUMN_TYPE, CHARACTER_SET_NAME FROM information_schema.COLUMNS", "ORDER BY ORDINAL_POSITION")
	for _, c := range columns {
		d.Columns = append(d.Columns, column{c[0], c[1], c[2], key[c[0]]})
	}
	return d, err
}

// vet returns an error if the log has no changes of a table, and warns if it may lack some.
func (s *server) vet(n name, d definition) error {
	keys, err := s.query("SELECT CONSTRAINT_NAME, UPDATE_RULE, DELETE_RULE FROM information_schema.REFERENTIAL_CONSTRAINTS "+
		"WHERE CONSTRAINT_SCHEMA = ? AND TABLE_NAME = ?", n.Database, n.Table)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if rules := key[1] + key[2]; strings.Contains(rules, "CASCADE") || strings.Contains(rules, "SET") {
			s.log.Warn("InnoDB does not log the rows that a foreign key deletes or updates: the topic will lack these changes",
				"table", n, "constraint", key[0], "on_update", key[1], "on_delete", key[2])
		}
	}
	for _, c := range d.Columns {
		if strings.Contains(c.Native, "?") && c.Charset == "utf8mb4" && s.settings["binlog_row_metadata"] != "FULL" {
			s.log.Warn("if a ? in these labels stands for a character such as an emoji, changes will have the ?: "+
				"SET GLOBAL binlog_row_metadata = 'FULL'", "table", n, "column", c.Name, "type", c.Native)
		}
	}
	return s.checkLogged(n.Database)
}

// definitionIn returns the definition in a table map of binlog_row_metadata=FULL. The map shows MariaDB's UUID and INET
// as BINARY: they are taken from similar columns of the same name.
func (s *server) definitionIn(m *replication.TableMapEvent, similar []column) (d definition, err error) {
	collations, labelCollations, unsigned := m.CollationMap(), m.EnumSetCollationMap(), m.UnsignedMap()
	for i, columnName := range m.ColumnNameString() {
		if s.mariaDB() && strings.HasPrefix(columnName, "DB_ROW_HASH_") {
			d.Hidden++
			continue
		}
		c := column{Name: columnName, Key: slices.Contains(m.PrimaryKey, uint64(i))}
		if id := collations[i] + labelCollations[i]; id != 0 {
			if c.Charset, err = s.charsetOf(id); err != nil {
				return d, err
			}
		}
		if c.Native, err = s.nativeIn(m, i, c.Charset); err != nil {
			return d, err
		}
		if unsigned[i] && c.Native != "year" {
			c.Native += " unsigned"
		}
		for _, like := range similar {
			if k, _ := kindOf(like.Native); like.Name == c.Name && k.wire == proto.MYSQL_TYPE_STRING && c.Native == fmt.Sprintf("binary(%d)", k.size) {
				c.Native = like.Native
			}
		}
		d.Columns = append(d.Columns, c)
	}
	return d, nil
}

// nativeIn spells the type of column i of a table map.
func (s *server) nativeIn(m *replication.TableMapEvent, i int, set string) (string, error) {
	meta := int(m.ColumnMeta[i])
	high, low := meta>>8, meta&0xff
	switch wire := m.ColumnType[i]; {
	case m.IsEnumOrSetColumn(i):
		labels, err := s.labelsIn(m, i, set)
		for j, label := range labels {
			labels[j] = "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(label) + "'"
		}
		return map[bool]string{true: "enum(", false: "set("}[m.IsEnumColumn(i)] + strings.Join(labels, ",") + ")", err
	case wire == proto.MYSQL_TYPE_STRING: // bits 8 and 9 of the length are inverted in the high byte
		return s.stringType("", (high&0x30^0x30)<<4|low, set)
	case wire == proto.MYSQL_TYPE_VARCHAR:
		return s.stringType("var", meta, set)
	case wire == proto.MYSQL_TYPE_BLOB:
		return map[int]string{1: "tiny", 3: "medium", 4: "long"}[meta] + map[bool]string{true: "blob", false: "text"}[set == "binary"], nil
	case wire == proto.MYSQL_TYPE_NEWDECIMAL:
		return fmt.Sprintf("decimal(%d,%d)", high, low), nil
	case wire == proto.MYSQL_TYPE_BIT:
		return fmt.Sprintf("bit(%d)", high*8+low), nil
	}
	for base := range strings.FieldsSeq("tinyint smallint mediumint int bigint year float double date time datetime timestamp json vector geometry") {
		if k, _ := kindOf(base); k.wire != m.ColumnType[i] {
			continue
		}
		if strings.Contains(base, "time") && meta > 0 {
			return fmt.Sprintf("%s(%d)", base, meta), nil
		}
		return base, nil
	}
	return fmt.Sprintf("number %d", m.ColumnType[i]), nil // newField refuses it
}

func (s *server) stringType(prefix string, bytes int, set string) (string, error) {
	if set == "binary" {
		return fmt.Sprintf("%sbinary(%d)", prefix, bytes), nil
	}
	rows, err := s.query("SELECT MAXLEN FROM information_schema.CHARACTER_SETS WHERE CHARACTER_SET_NAME = ?", set)
	if len(rows) > 0 {
		width, _ := strconv.Atoi(rows[0][0]) // the column is a number
		bytes /= max(1, width)
	}
	return fmt.Sprintf("%schar(%d)", prefix, bytes), err
}

// labelsIn returns the labels of column i of a table map, if it has them.
func (s *server) labelsIn(m *replication.TableMapEvent, i int, set string) ([]string, error) {
	labels := slices.Concat(m.EnumStrValueMap()[i], m.SetStrValueMap()[i])
	for j, label := range labels {
		text, err := s.charset(set).toUTF8([]byte(label))
		if err != nil {
			return nil, err
		}
		labels[j] = string(text)
	}
	return labels, nil
}
