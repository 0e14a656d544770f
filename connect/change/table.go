// SPDX-License-Identifier: Apache-2.0

package change

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strings"
)

// A Table holds the pre-encoded parts that all events of a table share. Create a new one when the columns change.
type Table struct {
	Topic string

	names   [][]byte // `"id":` for each column
	all     []int    // the indexes of all columns
	key     []int    // the indexes of the key's columns
	source  []byte   // an event's JSON from the start of the "source" object through the table's name
	columns []byte   // the end of an event's JSON: the "columns" field and the closing brace
}

// NewTable returns a Table. From the origin it uses Connector, Name, Database, Schema and Table. The topic is
// name.schema.table, or name.database.table if there is no schema.
func NewTable(of Origin, columns []Column) *Table {
	t := &Table{Topic: Topic(of.Name, of.Database, of.Table)}
	t.source = appendQuote([]byte(`,"source":{"connector":`), of.Connector)
	t.source = appendQuote(append(t.source, `,"name":`...), of.Name)
	t.source = appendQuote(append(t.source, `,"db":`...), of.Database)
	if of.Schema != "" {
		t.Topic = Topic(of.Name, of.Schema, of.Table)
		t.source = appendQuote(append(t.source, `,"schema":`...), of.Schema)
	}
	t.source = appendQuote(append(t.source, `,"table":`...), of.Table)
	for i, c := range columns {
		t.names, t.all = append(t.names, append(appendQuote(nil, c.Name), ':')), append(t.all, i)
		if c.Key {
			t.key = append(t.key, i)
		}
	}
	if len(columns) > 0 {
		list, _ := json.Marshal(columns) // strings and bools always encode
		t.columns = append([]byte(`,"columns":`), list...)
	}
	t.columns = append(t.columns, '}')
	return t
}

// KeyChanged reports whether two rows have different keys. It ignores a column that one of them lacks.
func (t *Table) KeyChanged(before, after *Row) bool {
	if before == nil {
		return false
	}
	for _, i := range t.key {
		if a, b := before.Value(i), after.Value(i); len(a) > 0 && len(b) > 0 && !bytes.Equal(a, b) {
			return true
		}
	}
	return false
}

// appendRow appends some columns of a row as an object, or null if there is no row.
func (t *Table) appendRow(dst []byte, r *Row, columns []int) []byte {
	if r == nil {
		return append(dst, "null"...)
	}
	dst = append(dst, '{')
	first := len(dst)
	for _, i := range columns {
		value := r.Value(i)
		if len(value) == 0 {
			continue
		}
		if len(dst) > first {
			dst = append(dst, ',')
		}
		dst = append(append(dst, t.names[i]...), value...)
	}
	return append(dst, '}')
}

const maxTopic = 249

// Topic returns the name prefix.schema.table. In schema and table, every character except ASCII letters, digits, "_"
// and "-" becomes "_". If that changes the name, or if the name is too long and must be cut, Topic appends "-" and a
// checksum, so that two tables never share a topic.
func Topic(prefix, schema, table string) string {
	plain := func(r rune) rune {
		if r == '-' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
			return r
		}
		return '_'
	}
	name := prefix + "." + strings.Map(plain, schema) + "." + strings.Map(plain, table)
	if name == prefix+"."+schema+"."+table && len(name) <= maxTopic {
		return name
	}
	sum := fmt.Sprintf("-%08x", crc32.ChecksumIEEE([]byte(schema+"\x00"+table)))
	return name[:min(len(name), maxTopic-len(sum))] + sum
}
