// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/changeop"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
)

// envelopeOf returns the fields of a record's value as the source sent it. For a change event, these are the fields of
// the whole event, even if a transform has since replaced the event with its row.
func envelopeOf(r *connect.Record) jsondoc.Object {
	if r.OriginalValue != nil {
		return jsondoc.Of(r.OriginalValue).Fields(nil)
	}
	return jsondoc.Of(r.Value).Fields(nil)
}

func isEvent(value jsondoc.Object) bool { return changeop.Of(value.Get) != "" }

// withoutPlaceholders removes the columns that hold Debezium's placeholder for an unchanged value. The value is a row,
// or a change event that has a "columns" field.
func withoutPlaceholders(value jsondoc.Value) jsondoc.Value {
	if !bytes.Contains(value, []byte(change.UnavailableText)) && !bytes.Contains(value, []byte(change.UnavailableBytes)) || value.Kind() != jsondoc.KindObject {
		return value
	}
	fields := value.Fields(nil)
	if isEvent(fields) && fields.Get("columns") != nil {
		return fields.Set("after", withoutPlaceholders(fields.Get("after"))).Value()
	}
	return slices.DeleteFunc(fields, func(f jsondoc.Field) bool { return change.IsUnavailable(f.Value) }).Value()
}

// A table caches the columns of the last change event. It also caches the columns' types as hints, which are used to
// derive a schema.
type table struct {
	text       string
	columns    []change.Column
	event, row *derived.Hints
}

// of updates t to the columns of an event, and returns t.
func (t *table) of(event jsondoc.Object) *table {
	text := event.Get("columns")
	if t.event != nil && t.text == string(text) {
		return t
	}
	*t = table{text: string(text), event: &derived.Hints{Declared: true}, row: &derived.Hints{}}
	_ = json.Unmarshal(text, &t.columns) // without columns, types are inferred from values
	before, after := &derived.Hints{Declared: true}, &derived.Hints{Declared: true}
	for _, c := range t.columns {
		hint := hintOf(c)
		before.Add(c.Name, derived.Hint{Type: hint.Type})
		after.Add(c.Name, hint)
		t.row.Add(c.Name, hint)
	}
	// Declare every field that an event may have, so that the schema changes only when the table does.
	origin := declare(declare(nil, derived.Text, "connector", "name", "db", "schema", "table", "snapshot", "file", "gtid"), derived.Long, "ts_ms", "lsn", "txId", "pos")
	column := declare(declare(nil, derived.Text, "name", "type", "native"), derived.Bool, "key")
	t.event.Add("before", derived.Hint{Kind: derived.Object, Fields: before})
	t.event.Add("after", derived.Hint{Kind: derived.Object, Fields: after})
	t.event.Add("source", derived.Hint{Kind: derived.Object, Fields: origin})
	declare(declare(t.event, derived.Text, "op"), derived.Long, "ts_ms")
	t.event.Add("columns", derived.Hint{Kind: derived.List, Fields: column})
	return t
}

// declare adds fields of a kind to hints, which may be nil.
func declare(hints *derived.Hints, kind derived.Kind, names ...string) *derived.Hints {
	if hints == nil {
		hints = &derived.Hints{Declared: true}
	}
	for _, name := range names {
		hints.Add(name, derived.Hint{Kind: kind})
	}
	return hints
}

var kinds = map[change.Type]derived.Kind{
	change.Bool: derived.Bool, change.Int: derived.Long, change.Float: derived.Double, change.Decimal: derived.Digits,
	change.Date: derived.Date, change.Time: derived.Time, change.Timestamp: derived.Timestamp, change.Instant: derived.Instant,
}

var precisionAndScale = regexp.MustCompile(`\((\d{1,4})(?:, ?(\d{1,4}))?\)`)

func hintOf(c change.Column) derived.Hint {
	size := precisionAndScale.FindStringSubmatch(c.Native)
	switch {
	case c.Type == change.Decimal && size != nil:
		precision, _ := strconv.Atoi(size[1])
		scale, _ := strconv.Atoi(size[2]) // 0 if there is none
		if precision > 0 && scale <= precision {
			return derived.Hint{Kind: derived.Decimal, Precision: precision, Scale: scale}
		}
	case c.Type == change.Int && strings.HasPrefix(c.Native, "bigint") && strings.Contains(c.Native, "unsigned"):
		return derived.Hint{Kind: derived.Decimal, Precision: 20}
	case c.Type == change.Bytes:
		return derived.Hint{Kind: derived.Bytes, Placeholder: jsondoc.Value(change.UnavailableBytes)}
	case kinds[c.Type] == "":
		return derived.Hint{Kind: derived.Text, Placeholder: jsondoc.Value(change.UnavailableText)}
	}
	return derived.Hint{Kind: kinds[c.Type]}
}
