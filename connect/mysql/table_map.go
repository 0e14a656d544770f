// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	proto "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// definitionIn returns the table definition in a table map, the binary log event that describes the columns of the
// following rows. The event must have been logged with binlog_row_metadata=FULL. A table map shows MariaDB's UUID and
// INET columns as BINARY, so their types are taken from columns of the same name in the parameter similar.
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

// nativeIn returns the SQL type of column i of a table map. The parameter set is the column's character set.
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
	case wire == proto.MYSQL_TYPE_STRING: // the length is the low byte plus two inverted bits of the high byte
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
	return fmt.Sprintf("number %d", m.ColumnType[i]), nil // an unknown type, which newField will reject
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

// labelsIn returns the allowed values of column i of a table map, if the column is an ENUM or SET and the map lists
// them.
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
