// SPDX-License-Identifier: Apache-2.0

// Package change defines the change-data-capture events that database sources write and sinks recognise. A record's key
// is a JSON object with the primary-key columns, or null if the table has no primary key. Its value is an [Event]:
// Debezium's envelope without a schema, plus the table's columns.
//
// A deletion is followed by a tombstone. A change of the primary key is a deletion of the old row and a creation of the
// new row. A truncation is an event without a key or row, written to every partition of the topic.
//
// A table's snapshot consists of a truncation marked [SnapshotFirst], the rows, and a [SnapshotEnd] in every partition,
// with no changes in between. An interrupted snapshot has no SnapshotEnd and starts again. A consumer may clear its
// copy of the table at the truncation and ignore the SnapshotEnd. Alternatively it may keep its copy, overwrite rows as
// they arrive, and at the SnapshotEnd delete the rows that the snapshot did not contain.
package change

import "encoding/json"

// An Op is the kind of a change.
type Op string

// The operations, with Debezium's letters. Debezium has no equivalent of SnapshotEnd.
const (
	Read     Op = "r" // a row of a snapshot
	Create   Op = "c"
	Update   Op = "u"
	Delete   Op = "d"
	Truncate Op = "t" // all rows are gone

	SnapshotEnd Op = "e" // the end of a snapshot; like a truncation, it has neither a key nor a row
)

// The values of [Origin.Snapshot] in the events that enclose a snapshot's rows.
const (
	SnapshotFirst      = "first"      // in the truncation that starts the snapshot
	SnapshotLast       = "last"       // in the end event of a complete snapshot
	SnapshotIncomplete = "incomplete" // in the end event if rows were rejected, so the snapshot lacks them
)

// An Event is one change of a table.
type Event struct {
	// Before and After are rows, as JSON objects keyed by column name, or null. For a deletion, Before has at least the
	// key columns, or all columns if the table has no key. A column missing from After has not changed.
	Before json.RawMessage `json:"before"`
	After  json.RawMessage `json:"after"`
	Source Origin          `json:"source"`
	Op     Op              `json:"op"`
	Time   int64           `json:"ts_ms"` // when the connector read it, ms since the Unix epoch
	// Columns describes the table at the time of the change. Debezium's events lack it.
	Columns []Column `json:"columns,omitempty"`
}

// An Origin says where and when a change happened.
type Origin struct {
	Connector string `json:"connector"` // "postgresql" or "mysql"
	Name      string `json:"name"`      // the prefix of the topics
	Time      int64  `json:"ts_ms"`     // when the change was committed, ms since the Unix epoch
	Snapshot  string `json:"snapshot"`  // "true", "false", or a constant such as SnapshotFirst
	Database  string `json:"db"`
	Schema    string `json:"schema,omitempty"`
	Table     string `json:"table"`

	LSN  uint64 `json:"lsn,omitempty"`  // PostgreSQL
	TxID uint64 `json:"txId,omitempty"` // PostgreSQL
	File string `json:"file,omitempty"` // MySQL
	Pos  uint64 `json:"pos,omitempty"`  // MySQL
	GTID string `json:"gtid,omitempty"` // MySQL
}

// FromDebezium reports whether Debezium wrote an event. Debezium's "source" object has a version field, which an
// [Origin] lacks. The caller passes a function that returns the JSON of a named field of that object, or nil.
func FromDebezium[V ~[]byte](source func(name string) V) bool { return source("version") != nil }

// A Column describes a column of a table.
type Column struct {
	Name   string `json:"name"`
	Type   Type   `json:"type"`
	Native string `json:"native,omitempty"` // the type's name in the source database: "numeric(12,2)"
	Key    bool   `json:"key,omitempty"`    // it is part of the primary key
}

// A Type says how a column's values are written in JSON. NULL is null.
type Type string

// The column types. A value that the JSON form cannot represent, such as NaN or a zero date, is a string in the
// database's notation.
const (
	Bool      Type = "bool"
	Int       Type = "int"       // a number with all its digits, also beyond 53 bits
	Float     Type = "float"     // a number
	Decimal   Type = "decimal"   // a number with all its digits
	Text      Type = "text"      // a string; also any type not listed here, in the database's notation
	Bytes     Type = "bytes"     // a string in base64
	JSON      Type = "json"      // a string that holds the document, so that JSON's null differs from NULL
	Date      Type = "date"      // "2024-02-29"
	Time      Type = "time"      // "23:59:59.123456"
	Timestamp Type = "timestamp" // "2024-02-29T23:59:59.123456", without a zone
	Instant   Type = "instant"   // "2024-02-29T23:59:59.123456Z", in UTC
)

// Debezium's placeholders for a large unchanged value, as JSON, in a text column and in a bytes column.
const (
	UnavailableText  = `"__debezium_unavailable_value"`
	UnavailableBytes = `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`
)

// IsUnavailable reports whether a JSON value is [UnavailableText] or [UnavailableBytes].
func IsUnavailable(value []byte) bool {
	return string(value) == UnavailableText || string(value) == UnavailableBytes
}
