// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

func TestAReplacedFunctionLosesItsTraits(t *testing.T) {
	type name string
	named, err := serde.For[name]()
	if err != nil {
		t.Fatal(err)
	}
	writes, reads, nullable := serde.String, serde.Bytes, serde.String
	writes.Append = func(dst []byte, v string) ([]byte, error) { return append(dst, v+"!"...), nil }
	reads.Decode = func(src []byte) ([]byte, error) { return bytes.ToUpper(src), nil }
	nullable.IsNull = func(v string) bool { return v == "" }
	json, changedJSON := serde.JSON[[]byte](), serde.JSON[[]byte]()
	changedJSON.Decode = reads.Decode
	all := serdecore.Traits{AppendsVerbatim: true, DecodesVerbatim: true, Copies: true}
	for what, c := range map[string]struct{ got, want serdecore.Traits }{
		"string":                   {serdeconv.Erase(serde.String).Traits(), all},
		"bytes":                    {serdeconv.Erase(serde.Bytes).Traits(), all},
		"a named string":           {serdeconv.Erase(named).Traits(), all},
		"its own Append":           {serdeconv.Erase(writes).Traits(), serdecore.Traits{DecodesVerbatim: true, Copies: true}},
		"its own Decode":           {serdeconv.Erase(reads).Traits(), serdecore.Traits{AppendsVerbatim: true}},
		"with a null":              {serdeconv.Erase(nullable).Traits(), serdecore.Traits{Copies: true}},
		"borrowed":                 {serdeconv.Erase(serdeconv.Borrowed()).Traits(), serdecore.Traits{AppendsVerbatim: true, Borrows: true}},
		"JSON":                     {serdeconv.Erase(json).Traits(), serdecore.Traits{Copies: true}},
		"JSON with its own Decode": {serdeconv.Erase(changedJSON).Traits(), serdecore.Traits{}},
		"a number":                 {serdeconv.Erase(serde.Int64).Traits(), serdecore.Traits{}},
		"no serde":                 {serdeconv.Erase(serde.Serde[string]{}).Traits(), serdecore.Traits{}},
	} {
		if c.got != c.want {
			t.Errorf("%s has %+v, want %+v", what, c.got, c.want)
		}
	}
}
