// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"bytes"
	"testing"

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
	all := serde.Traits{AppendsVerbatim: true, DecodesVerbatim: true, Copies: true}
	for what, c := range map[string]struct{ got, want serde.Traits }{
		"string":                   {serde.Erase(serde.String).Traits(), all},
		"bytes":                    {serde.Erase(serde.Bytes).Traits(), all},
		"a named string":           {serde.Erase(named).Traits(), all},
		"its own Append":           {serde.Erase(writes).Traits(), serde.Traits{DecodesVerbatim: true, Copies: true}},
		"its own Decode":           {serde.Erase(reads).Traits(), serde.Traits{AppendsVerbatim: true}},
		"with a null":              {serde.Erase(nullable).Traits(), serde.Traits{Copies: true}},
		"borrowed":                 {serde.Erase(serde.Borrowed()).Traits(), serde.Traits{AppendsVerbatim: true, Borrows: true}},
		"JSON":                     {serde.Erase(json).Traits(), serde.Traits{Copies: true}},
		"JSON with its own Decode": {serde.Erase(changedJSON).Traits(), serde.Traits{}},
		"a number":                 {serde.Erase(serde.Int64).Traits(), serde.Traits{}},
		"no serde":                 {serde.Erase(serde.Serde[string]{}).Traits(), serde.Traits{}},
	} {
		if c.got != c.want {
			t.Errorf("%s has %+v, want %+v", what, c.got, c.want)
		}
	}
}
