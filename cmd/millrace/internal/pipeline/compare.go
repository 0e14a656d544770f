// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"bytes"
	"fmt"
	"math/big"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// differences lists the mismatches that a pipeline's test has found. Each line has the location, the actual value and
// the expected value.
type differences []string

func (d *differences) add(place string, got, want any) {
	*d = append(*d, fmt.Sprintf("%s: got %.300s, want %.300s", place, got, want))
}

func compareRecords(got []connect.Record, want []example) (d differences) {
	for i := range max(len(got), len(want)) {
		switch place := fmt.Sprint("output ", i+1); {
		case i >= len(want):
			d.add(place, show(got[i]), "no record")
		case i >= len(got):
			d.add(place, "no record", show(want[i].Record))
		default:
			d.record(place+": ", got[i], want[i])
		}
	}
	return d
}

func (d *differences) record(place string, got connect.Record, want example) {
	for _, part := range []struct {
		name      string
		got, want []byte
	}{
		{"topic", []byte(got.Topic), []byte(want.Topic)},
		{"key", got.Key, want.Key},
		{"value", got.Value, want.Value},
		{"headers", showHeaders(got.Headers), showHeaders(want.Headers)},
		{"timestamp", strconv.AppendInt(nil, got.Timestamp, 10), strconv.AppendInt(nil, want.Timestamp, 10)},
	} {
		switch {
		case want.given[part.name] == nil:
		case utf8.Valid(part.got) && utf8.Valid(part.want):
			d.json(place+part.name, orNull(part.got), orNull(part.want))
		case !bytes.Equal(part.got, part.want):
			d.add(place+part.name, fmt.Sprintf("%q", part.got), fmt.Sprintf("%q", part.want))
		}
	}
}

func orNull(data []byte) jsondoc.Value {
	if data == nil {
		return jsondoc.Null
	}
	return jsondoc.Of(data)
}

// json compares two JSON values. It ignores field order and the spelling of numbers and strings. A nil value is an
// absent field.
func (d *differences) json(place string, got, want jsondoc.Value) {
	switch kind := got.Kind(); {
	case got == nil:
		d.add(place, "nothing", want)
	case want == nil:
		d.add(place, got, "nothing")
	case kind != want.Kind():
		d.add(place, got, want)
	case kind == jsondoc.KindObject:
		has, wanted := got.Fields(nil), want.Fields(nil)
		for _, f := range wanted {
			d.json(place+"."+string(f.Name), has.Get(string(f.Name)), f.Value)
		}
		for _, f := range has {
			if wanted.Get(string(f.Name)) == nil {
				d.json(place+"."+string(f.Name), f.Value, nil)
			}
		}
	case kind == jsondoc.KindArray && len(got.Elements()) == len(want.Elements()):
		wanted := want.Elements()
		for i, element := range got.Elements() {
			d.json(fmt.Sprintf("%s[%d]", place, i), element, wanted[i])
		}
	case !bytes.Equal(got.Text(), want.Text()) && (kind != jsondoc.KindNumber || !sameNumber(got, want)):
		d.add(place, got, want)
	}
}

func sameNumber(a, b jsondoc.Value) bool {
	precision := uint(4*max(len(a), len(b)) + 64)
	x, _, errA := big.ParseFloat(string(a), 10, precision, big.ToNearestEven)
	y, _, errB := big.ParseFloat(string(b), 10, precision, big.ToNearestEven)
	return errA == nil && errB == nil && x.Cmp(y) == 0
}
