// SPDX-License-Identifier: Apache-2.0

package verbatim_test

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/serde"
)

func both[T any](s serde.Serde[T]) [2]bool { return [2]bool{verbatim.Encodes(s), verbatim.Decodes(s)} }

func TestOnlyTheFunctionsOfStringAndBytesAreVerbatim(t *testing.T) {
	type name string
	named, err := serde.For[name]()
	if err != nil {
		t.Fatal(err)
	}
	writes, reads, nullable := serde.String, serde.Bytes, serde.String
	writes.Append = func(dst []byte, v string) ([]byte, error) { return append(dst, v+"!"...), nil }
	reads.Decode = func(src []byte) ([]byte, error) { return bytes.ToUpper(src), nil }
	nullable.IsNull = func(v string) bool { return v == "" }
	for what, c := range map[string]struct{ got, want [2]bool }{
		"string":         {both(serde.String), [2]bool{true, true}},
		"bytes":          {both(serde.Bytes), [2]bool{true, true}},
		"a named string": {both(named), [2]bool{true, true}},
		"its own Append": {both(writes), [2]bool{false, true}},
		"its own Decode": {both(reads), [2]bool{true, false}},
		"with a null":    {both(nullable), [2]bool{}},
		"a number":       {both(serde.Int64), [2]bool{}},
		"no serde":       {both(serde.Serde[string]{}), [2]bool{}},
	} {
		if c.got != c.want {
			t.Errorf("%s encodes and decodes verbatim: %v, want %v", what, c.got, c.want)
		}
	}
}

func TestAnEmptyValueIsNoNull(t *testing.T) {
	if verbatim.Bytes(new("")) == nil || verbatim.Bytes(new([]byte(nil))) == nil {
		t.Error("the bytes of an empty value are nil")
	}
}

func TestCopiesInABlockLeaveEachOtherAlone(t *testing.T) {
	var block verbatim.Block
	var copies, want [][]byte
	for i := range 1000 {
		src := make([]byte, i*7%40)
		for j := range src {
			src[j] = byte(i + j)
		}
		c := block.Copy(src)
		if short := len(src) > 0 && len(src) <= 40; (c != nil) != short {
			t.Fatalf("the copy of %d bytes is %v", len(src), c)
		}
		if c != nil {
			copies, want = append(copies, c), append(want, bytes.Clone(src))
		}
		clear(src)
	}
	for i, c := range copies {
		if _ = append(c, "more"...); !bytes.Equal(c, want[i]) {
			t.Fatalf("copy %d is %v, want %v", i, c, want[i])
		}
	}
}

func TestCopiesInASlabLeaveEachOtherAlone(t *testing.T) {
	var slab verbatim.Slab
	var copies [][]byte
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1+i*7%1500) }
	for i := range 3000 {
		src := value(i)
		copies = append(copies, slab.Copy(src))
		clear(src)
	}
	for i, c := range copies {
		if _ = append(c, "more"...); !bytes.Equal(c, value(i)) {
			t.Fatalf("copy %d is %v, want %v", i, c, value(i))
		}
	}
}

func TestFunctionsThatAProgramAssignsToABuiltInSerdeAreCalled(t *testing.T) {
	original := serde.String
	defer func() { serde.String = original }()
	serde.String.Append = func(dst []byte, v string) ([]byte, error) { return append(dst, v+"!"...), nil }
	serde.String.Decode = func(src []byte) (string, error) { return string(bytes.ToUpper(src)), nil }
	if both(serde.String) != [2]bool{} || both(original) != [2]bool{true, true} {
		t.Errorf("verbatim: the changed serde %v, the original %v", both(serde.String), both(original))
	}
}
