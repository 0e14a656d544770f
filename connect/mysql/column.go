// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"fmt"
	"strconv"
	"strings"

	proto "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/millrace/millrace/connect/change"
)

// A column is a column definition, as stored in the offsets.
type column struct {
	Name    string `json:"name"`
	Native  string `json:"type"` // COLUMN_TYPE of the information schema
	Charset string `json:"charset,omitempty"`
	Key     bool   `json:"key,omitempty"`
}

// A kind holds the properties of a base type, such as "decimal".
type kind struct {
	changeType change.Type
	wire       byte // the type's code in the binary log's table map events
	size       int  // size in bytes, for numbers and for types with a fixed binary encoding, such as UUID
}

func kindOf(base string) (kind, bool) {
	switch base {
	case "tinyint":
		return kind{change.Int, proto.MYSQL_TYPE_TINY, 1}, true
	case "smallint":
		return kind{change.Int, proto.MYSQL_TYPE_SHORT, 2}, true
	case "mediumint":
		return kind{change.Int, proto.MYSQL_TYPE_INT24, 3}, true
	case "int":
		return kind{change.Int, proto.MYSQL_TYPE_LONG, 4}, true
	case "bigint":
		return kind{change.Int, proto.MYSQL_TYPE_LONGLONG, 8}, true
	case "bit":
		return kind{change.Int, proto.MYSQL_TYPE_BIT, 8}, true
	case "year":
		return kind{change.Int, proto.MYSQL_TYPE_YEAR, 2}, true
	case "decimal":
		return kind{change.Decimal, proto.MYSQL_TYPE_NEWDECIMAL, 0}, true
	case "float":
		return kind{change.Float, proto.MYSQL_TYPE_FLOAT, 4}, true
	case "double":
		return kind{change.Float, proto.MYSQL_TYPE_DOUBLE, 8}, true
	case "date":
		return kind{change.Date, proto.MYSQL_TYPE_DATE, 0}, true
	case "time":
		return kind{change.Time, proto.MYSQL_TYPE_TIME2, 0}, true
	case "datetime":
		return kind{change.Timestamp, proto.MYSQL_TYPE_DATETIME2, 0}, true
	case "timestamp":
		return kind{change.Instant, proto.MYSQL_TYPE_TIMESTAMP2, 0}, true
	case "char", "enum", "set":
		return kind{change.Text, proto.MYSQL_TYPE_STRING, 0}, true
	case "uuid", "inet6":
		return kind{change.Text, proto.MYSQL_TYPE_STRING, 16}, true
	case "inet4":
		return kind{change.Text, proto.MYSQL_TYPE_STRING, 4}, true
	case "varchar":
		return kind{change.Text, proto.MYSQL_TYPE_VARCHAR, 0}, true
	case "tinytext", "text", "mediumtext", "longtext":
		return kind{change.Text, proto.MYSQL_TYPE_BLOB, 0}, true
	case "binary":
		return kind{change.Bytes, proto.MYSQL_TYPE_STRING, 0}, true
	case "varbinary":
		return kind{change.Bytes, proto.MYSQL_TYPE_VARCHAR, 0}, true
	case "tinyblob", "blob", "mediumblob", "longblob":
		return kind{change.Bytes, proto.MYSQL_TYPE_BLOB, 0}, true
	case "json":
		return kind{change.JSON, proto.MYSQL_TYPE_JSON, 0}, true
	case "vector":
		return kind{change.Bytes, proto.MYSQL_TYPE_VECTOR, 0}, true
	case "geometry", "point", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geometrycollection", "geomcollection":
		return kind{change.Bytes, proto.MYSQL_TYPE_GEOMETRY, 0}, true
	}
	return kind{}, false
}

// A field is a column with the state needed to convert its values.
type field struct {
	kind
	name     string
	base     string // "decimal" in "decimal(12,2) unsigned"
	length   int    // 12 in that example
	unsigned bool
	excluded bool     // left out of events
	labels   []string // the allowed values of an ENUM or SET
	charset  *charset
	text     []byte // scratch buffer for a value
}

func newField(c column) (field, error) {
	t := split(c.Native, true)
	f := field{name: c.Name, base: t.next()}
	var known bool
	f.kind, known = kindOf(f.base)
	// MariaDB marks COMPRESSED columns and the temporal types of version 5.3 with a comment.
	if labelled := f.base == "enum" || f.base == "set"; !known || !labelled && strings.Contains(c.Native, "/*") {
		return f, fmt.Errorf("column %s has the type %s, which the connector can't read: change it, or exclude the table", quote(c.Name), c.Native)
	}
	f.unsigned = t.has("unsigned") || f.base == "bit"
	for _, one := range t {
		if one.quoted {
			f.labels = append(f.labels, one.text)
		}
	}
	if t.take("(") {
		f.length, _ = strconv.Atoi(t.next()) // stays 0 for an ENUM or SET, which has labels here
	}
	return f, nil
}

// selected returns the expression with which a snapshot selects the column. The bare column name is not always enough,
// because the server would round floats and zero-fill decimals.
func (f *field) selected() string {
	switch {
	case f.excluded:
		return "NULL"
	case f.changeType == change.Float:
		return quote(f.name) + " * 1e0"
	case f.changeType == change.Decimal, f.base == "bit":
		return quote(f.name) + " + 0"
	case f.changeType == change.Text && f.size > 0:
		return "UNHEX(HEX(" + quote(f.name) + "))"
	}
	return quote(f.name)
}

// hasWireType reports whether a type code from a table map event matches the field.
func (f *field) hasWireType(wire byte) bool {
	return wire == f.wire || f.base == "vector" && wire == proto.MYSQL_TYPE_VARCHAR // MariaDB logs VECTOR as VARCHAR
}
