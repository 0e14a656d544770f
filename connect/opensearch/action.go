// SPDX-License-Identifier: Apache-2.0

package opensearch

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/httpclient"
	"github.com/millrace/millrace/connect/internal/rows"
)

const (
	// originField is a field that the sink adds to the documents of change events. It names the row's Kafka partition,
	// as in "orders+3", so that a truncation can find that partition's documents. A snapshot's rows also get the
	// snapshot's time, as in "orders+3@1700000000000", so that they can be told from older documents.
	originField = "__origin"
	// maxIDBytes is the server's limit on document ids. A single longer id would fail the whole request.
	maxIDBytes = 512
)

// A kind is the operation that a record requests.
type kind int

const (
	skip     kind = iota
	put           // write a whole document
	patch         // write a document for an update that omits its unchanged columns
	remove        // delete the document with the id
	truncate      // delete all documents from the record's partition
	begin         // a snapshot begins; the existing documents stay for now
	sweep         // a snapshot ends: delete the partition's documents that the snapshot did not write
	abandon       // a snapshot ends without some of its rows
)

// An action is a record, translated into an operation on the server.
type action struct {
	kind     kind
	index    string
	id       []byte
	document []byte // a JSON object on one line
	record   connect.Record
	snapshot string // for the end of a snapshot, the originField value of the snapshot's documents

	replaces bool // a snapshot row, which must replace an existing document despite write.method=create
	evicted  bool // the sink has already sent a deletion of that existing document
}

// An address identifies a document.
type address struct {
	Index string `json:"_index"`
	ID    string `json:"_id"`
}

func (a *action) address() address { return address{a.index, string(a.id)} }

// appendTo appends the action's lines of a bulk request.
func (a *action) appendTo(body []byte, s *Sink) []byte {
	verb := "index"
	switch {
	case a.kind == remove:
		verb = "delete"
	case s.Method == "upsert":
		verb = "update"
	case s.Method == "create":
		verb = "create"
	}
	body = append(append(append(body, `{"`...), verb...), `":{"_index":`...)
	body = appendQuote(append(appendQuote(body, a.index), `,"_id":`...), a.id)
	if s.versioned() {
		body = strconv.AppendInt(append(body, `,"version_type":"external","version":`...), a.record.Offset, 10)
	}
	body = append(body, "}}\n"...)
	switch verb {
	case "delete":
		return body
	case "update":
		return append(append(append(body, `{"doc_as_upsert":true,"doc":`...), a.document...), "}\n"...)
	}
	return append(append(body, a.document...), '\n')
}

func appendQuote[T string | []byte](dst []byte, text T) []byte {
	dst, _ = jsontext.AppendQuote(dst, text) // its only error reports that invalid UTF-8 was replaced
	return dst
}

// A mapper turns records into actions.
type mapper struct {
	sink    Sink
	parser  rows.Parser
	columns []change.Column // of the last event that declared columns
	written []byte          // the JSON of those columns
}

// fill completes an action from its record. Any error means that the record is bad.
func (m *mapper) fill(a *action) (err error) {
	r := &a.record
	keyed := len(r.Key) > 0 && !m.sink.IgnoreKey
	switch {
	case r.Value == nil && m.sink.Nulls == "fail":
		return errors.New("the value is null (behavior.on.null.values)")
	case r.Value == nil && (m.sink.Nulls == "ignore" || !keyed):
		return nil
	case r.Value == nil:
		a.kind = remove
	case rows.IsObject(r.Value):
		err = m.fillObject(a, keyed)
	default:
		var value rows.Value
		value, err = rows.Scalar(r.Value)
		a.kind, a.document = put, slices.Concat([]byte(`{"value":`), value, []byte("}"))
	}
	if err != nil {
		return fmt.Errorf("the value: %w", err)
	}
	a.document = oneLine(a.document)
	if a.id = httpclient.KeyText(r.Key); !keyed {
		a.id = httpclient.AppendPlace(nil, r)
	}
	if len(a.id) == 0 || len(a.id) > maxIDBytes || !utf8.Valid(a.id) {
		return fmt.Errorf("the key is not a valid document id (1 to %d bytes of UTF-8): set a converter, or key.ignore", maxIDBytes)
	}
	return nil
}

func (m *mapper) fillObject(a *action, keyed bool) error {
	fields, err := m.parser.Row(a.record.Value)
	if err != nil {
		return err
	}
	event, is, err := m.parser.Event(fields)
	switch {
	case !is || m.sink.IgnoreKey:
		a.kind, a.document = put, a.record.Value
	case err != nil:
		return err
	case (event.Op == change.Truncate || event.Op == change.SnapshotEnd) && m.sink.Truncate == "ignore":
	case event.Op == change.SnapshotEnd:
		if a.kind, a.snapshot = abandon, string(originOf(&a.record, &event)); event.CompletesSnapshot() {
			a.kind = sweep
		}
	case event.BeginsSnapshot():
		a.kind = begin
	case event.Op == change.Truncate && event.Debezium:
		return errors.New("Debezium sends a truncation to one partition only, so it can't be applied: set behavior.on.truncate to ignore")
	case event.Op == change.Truncate:
		a.kind = truncate
	case !keyed && (event.Op == change.Update || event.Op == change.Delete):
		return errors.New("it changes a row of a table without a key, whose document can't be found")
	case event.Op == change.Delete:
		a.kind = remove
	default:
		m.fillRow(a, &event, fields)
	}
	return nil
}

// originOf returns the value of originField for an event.
func originOf(r *connect.Record, e *rows.Event) []byte {
	origin := httpclient.AppendPartition(nil, r)
	if time := e.Source.Get("ts_ms"); !time.Null() && (e.Op == change.Read || e.Op == change.SnapshotEnd) && !e.Debezium {
		origin = append(append(origin, '@'), time...)
	}
	return origin
}

func (m *mapper) fillRow(a *action, e *rows.Event, fields rows.Row) {
	a.kind = put
	if e.Op == change.Update && m.sink.Method == "insert" && m.lacksColumns(e, fields) {
		a.kind = patch
	}
	row := slices.DeleteFunc(e.After, func(f rows.Field) bool { return f.Name == originField })
	if m.sink.Truncate == "delete" {
		row = append(row, rows.Field{Name: originField, Value: appendQuote(nil, originOf(&a.record, e))})
		a.replaces = m.sink.Method == "create" && e.Op == change.Read && !e.Debezium
	}
	a.document = object(row)
}

func (m *mapper) lacksColumns(e *rows.Event, fields rows.Row) bool {
	if e.Columns == nil { // compare with the raw row, which still has Debezium's placeholders
		all, _ := m.parser.Row(fields.Get("after")) // cannot fail: it was parsed before
		return len(all) > len(e.After)
	}
	return len(m.columnsOf(e)) > len(e.After)
}

// columnsOf returns the columns that an event lists, or none.
func (m *mapper) columnsOf(e *rows.Event) []change.Column {
	if !bytes.Equal(m.written, e.Columns) {
		if m.columns, m.written = nil, e.Columns; json.Unmarshal(e.Columns, &m.columns) != nil {
			m.columns = nil
		}
	}
	return m.columns
}

// complete turns a patch into a put, by taking the missing fields from the previous version of the document (before).
// It leaves out the fields of columns that have been dropped.
func (m *mapper) complete(a *action, before []byte) {
	// These can't fail: the parser or the server has accepted each input before.
	fields, _ := m.parser.Row(a.record.Value)
	event, _, _ := m.parser.Event(fields)
	row, _ := m.parser.Row(a.document)
	old, _ := m.parser.Row(before)
	columns := m.columnsOf(&event)
	for _, f := range old {
		exists := columns == nil || slices.ContainsFunc(columns, func(c change.Column) bool { return c.Name == f.Name })
		if exists && row.Get(f.Name) == nil {
			row = append(row, f)
		}
	}
	a.kind, a.document = put, oneLine(object(row))
}

func object(row rows.Row) []byte {
	size := 2
	for _, f := range row {
		size += len(f.Name) + len(f.Value) + 4
	}
	text := append(make([]byte, 0, size), '{')
	for i, f := range row {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(appendQuote(text, f.Name), ':'), f.Value...)
	}
	return append(text, '}')
}

// oneLine removes the line breaks from valid JSON, because a line break ends a document in a bulk request.
func oneLine(document []byte) []byte {
	if bytes.IndexByte(document, '\n') >= 0 {
		document, _ = jsontext.AppendFormat(nil, document, jsontext.PreserveRawStrings(true))
	}
	return document
}
