// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/encoding/lossless"
	"github.com/millrace/millrace/internal/testkit"
)

// An untypedCodec is a format's serde of a type that exists only at run time. Its functions take pointers.
type untypedCodec struct {
	append func(dst []byte, p any) ([]byte, error)
	read   func(src []byte, p any) error
}

func untypedPack(t reflect.Type) (untypedCodec, error) {
	p, err := newPacker(t, false)
	return untypedCodec{p.append, p.read}, err
}

func untypedJSON(t reflect.Type) (untypedCodec, error) {
	j := newJSONType(t, false, false)
	return untypedCodec{func(dst []byte, p any) ([]byte, error) { return appendJSON(dst, p, j.quick) }, j.read}, j.err
}

// keptParts compares all of two values but the fields that a tag gives up.
func keptParts(tag string) cmp.Options {
	return cmp.Options{
		cmp.Exporter(func(reflect.Type) bool { return true }),
		cmp.Comparer(func(a, b time.Time) bool { return a.IsZero() && b.IsZero() || a.String() == b.String() }),
		cmp.Comparer(func(a, b json.Number) bool { return a == b || a+b == "0" }), // the empty one is written as 0
		cmp.FilterPath(func(p cmp.Path) bool {
			f, ok := p.Last().(cmp.StructField)
			if !ok {
				return false
			}
			text := p.Index(-2).Type().Field(f.Index()).Tag.Get(tag)
			return text == "-" || tag == "msgpack" && strings.HasPrefix(text, "-,")
		}, cmp.Ignore()),
	}
}

func TestValuesOfRandomTypesComeBackOrAreRejected(t *testing.T) {
	for _, tt := range []struct {
		format *lossless.Format
		codec  func(reflect.Type) (untypedCodec, error)
		leaves []any
	}{
		{packFormat, untypedPack, slices.Concat(valueLeaves, embedders)},
		{jsonFormat, untypedJSON, slices.Concat(valueLeaves, embedders, []any{[]any{}, map[string]any{}})},
	} {
		kept := 0
		for _, seed := range testkit.Seeds(t, 1500) {
			d := drawer{rand.New(rand.NewPCG(seed, 0)), tt.format.Tag, []string{"", "", ",omitempty"}, tt.leaves}
			typ := d.structType(2)
			c, err := tt.codec(typ)
			if err != nil {
				continue
			}
			plan, err := lossless.For(typ, tt.format)
			if err != nil {
				continue
			}
			for range 4 {
				v := d.value(typ).Addr().Interface()
				back, written, err := throughStore(c, plan, v)
				if !written {
					continue
				}
				if diff := cmp.Diff(v, back, keptParts(tt.format.Tag)); err != nil || diff != "" {
					t.Fatalf("%s, seed %d: %v\n%s", tt.format.Tag, seed, err, diff)
				}
				kept++
			}
		}
		if kept < 2500 {
			t.Errorf("%s: only %d values were kept", tt.format.Tag, kept)
		}
	}
}

// throughStore writes what v points to with its notes, and reads it back.
func throughStore(c untypedCodec, plan *lossless.Plan, v any) (back any, written bool, err error) {
	var b []byte
	if plan != nil {
		b, err = plan.Append(nil, v)
	}
	if err == nil {
		b, err = c.append(b, v)
	}
	if err != nil {
		return nil, false, err
	}
	back = reflect.New(reflect.TypeOf(v).Elem()).Interface()
	notes, b, err := lossless.Cut(b)
	if err == nil {
		err = c.read(b, back)
	}
	if err == nil && notes != nil {
		err = plan.Restore(notes, back)
	}
	return back, true, err
}
