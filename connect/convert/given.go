// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"fmt"
	"math/big"
	"slices"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonform"
)

// A givenSchema is a schema that a user has registered, as opposed to one that the converter has derived from the data.
type givenSchema struct {
	schemaclient.Registered
	encode schemaclient.Encoder[[]byte]
	decode schemaclient.Decoder[[]byte]
}

func newGivenSchema(v schemaclient.Registered, message string, rawBytes bool) (g *givenSchema, err error) {
	g = &givenSchema{Registered: v}
	if g.encode, err = jsonform.Writer(v.Doc, message); err == nil {
		g.decode, err = jsonform.Reader(v.Doc)
	}
	if rawBytes {
		g.encode = schemaclient.RawEncoder(v.Doc, g.encode)
	}
	return g, err
}

func (g *givenSchema) write(data []byte) ([]byte, error) {
	return g.encode(slices.Grow(slices.Clip(g.Prefix), len(data)), data)
}

// writeEvent encodes data, which is a change event or its row, and checks that a sink would read back the same row. The
// parameter event is the original event from the source.
//
// An update may omit columns that have not changed. The schema would fill them with defaults, so writeEvent gives them
// a placeholder value that means "unchanged".
func (g *givenSchema) writeEvent(data []byte, event jsondoc.Object, t *table) ([]byte, error) {
	value := jsondoc.Of(data).Fields(nil)
	wrapped := isEvent(value)
	rowOf := func(value jsondoc.Object) jsondoc.Object {
		if wrapped {
			return value.Get("after").Fields(nil)
		}
		return value
	}
	roundTrip := func() (out []byte, read jsondoc.Object, err error) {
		if out, err = g.write(data); err != nil {
			return nil, nil, err
		}
		text, err := g.decode(out[len(g.Prefix):])
		return out, rowOf(jsondoc.Value(text).Fields(nil)), err
	}
	row, unchanged := rowOf(value), unchangedColumns(event, t)
	out, read, err := roundTrip()
	marked := false
	for _, name := range unchanged {
		// Set the placeholder if the schema has filled in the column. Set it after an error too, because the error may
		// mean that the omitted column has no default.
		if mark := t.row.Of(name).Placeholder; mark != nil && row.Get(name) == nil && (err != nil || read.Get(name) != nil) {
			row, marked = row.Set(name, mark), true
		}
	}
	if marked {
		if data = row.Value(); wrapped {
			data = value.Set("after", data).Value()
		}
		out, read, err = roundTrip()
	}
	if err != nil {
		return nil, err
	}
	if err := checkUnchanged(row, read, unchanged); err != nil {
		return nil, err
	}
	return out, checkValues(row, read, t, change.Op(event.Get("op").Text()))
}

// unchangedColumns returns the columns that the event's new row omits because they have not changed.
func unchangedColumns(event jsondoc.Object, t *table) (names []string) {
	after := event.Get("after").Fields(nil)
	if len(after) == 0 || len(after) >= len(t.columns) {
		return nil
	}
	for _, c := range t.columns {
		if after.Get(c.Name) == nil {
			names = append(names, c.Name)
		}
	}
	return names
}

// checkUnchanged compares a row as written with the row as read back. It fails if the schema has given a default to an
// omitted, unchanged column. Any field that appears only on reading may be such a column under a new name.
func checkUnchanged(row, read jsondoc.Object, unchanged []string) error {
	for _, name := range unchanged {
		for _, f := range read {
			if row.Get(name) == nil && row.Get(string(f.Name)) == nil && (string(f.Name) == name || read.Get(name) == nil) {
				return fmt.Errorf("the column %q has not changed and is not in the event, and the schema would make %q %.60s", name, f.Name, f.Value)
			}
		}
	}
	return nil
}

// checkValues fails if a NULL or an exact number would be read back as a different value.
func checkValues(row, read jsondoc.Object, t *table, op change.Op) error {
	for _, f := range row {
		switch got := read.Get(string(f.Name)); {
		case f.Value.Kind() == jsondoc.KindNull && got == nil && op == change.Update:
			return fmt.Errorf("NULL in the column %q would be read as unchanged", f.Name)
		case f.Value.Kind() == jsondoc.KindNull && got.Kind() != jsondoc.KindNull,
			f.Value.Kind() == jsondoc.KindNumber && t.row.Of(string(f.Name)).Kind != derived.Double && roundedTo(f.Value, got):
			return fmt.Errorf("%.60s in the column %q would be read as %.60s", f.Value, f.Name, got)
		}
	}
	return nil
}

// roundedTo reports whether got is a number that differs from sent.
func roundedTo(sent, got jsondoc.Value) bool {
	if got.Kind() != jsondoc.KindNumber || string(sent) == string(got) {
		return false
	}
	a, okA := new(big.Rat).SetString(string(sent))
	b, okB := new(big.Rat).SetString(string(got))
	return !okA || !okB || a.Cmp(b) != 0
}
