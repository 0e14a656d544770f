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
		"string":                   {serde.TraitsOf(serde.String), all},
		"bytes":                    {serde.TraitsOf(serde.Bytes), all},
		"a named string":           {serde.TraitsOf(named), all},
		"its own Append":           {serde.TraitsOf(writes), serde.Traits{DecodesVerbatim: true, Copies: true}},
		"its own Decode":           {serde.TraitsOf(reads), serde.Traits{AppendsVerbatim: true}},
		"with a null":              {serde.TraitsOf(nullable), serde.Traits{Copies: true}},
		"borrowed":                 {serde.TraitsOf(serde.Borrowed()), serde.Traits{AppendsVerbatim: true, Borrows: true}},
		"JSON":                     {serde.TraitsOf(json), serde.Traits{Copies: true}},
		"JSON with its own Decode": {serde.TraitsOf(changedJSON), serde.Traits{}},
		"a number":                 {serde.TraitsOf(serde.Int64), serde.Traits{}},
		"no serde":                 {serde.TraitsOf(serde.Serde[string]{}), serde.Traits{}},
	} {
		if c.got != c.want {
			t.Errorf("%s has %+v, want %+v", what, c.got, c.want)
		}
	}
}
