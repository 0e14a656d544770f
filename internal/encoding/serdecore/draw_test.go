// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// A drawer makes random types, their values, and damaged encodings.
type drawer struct {
	*rand.Rand
	tag     string
	options []string // of tags
	leaves  []any
}

type (
	label   string
	level   uint8
	ratio   float32
	flag    bool
	tags    []string
	blob    []byte
	labels  map[string]string
	counts  map[label]ratio
	shouted struct{ text string } // has methods, by pointer
	Common  struct{ A, Z int }
	derived struct {
		Common
		B      string `json:"A"`
		hidden int
	}
)

func (s *shouted) MarshalText() ([]byte, error) { return []byte(s.text + "!"), nil }

func (s *shouted) UnmarshalText(b []byte) error {
	text, ok := strings.CutSuffix(string(b), "!")
	if s.text += text; !ok {
		return errors.New("too low")
	}
	return nil
}

var (
	keyLeaves = []any{
		false, "", 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0),
		time.Time{},
		time.Second,
		uuid.UUID{},
		label(""), time.May,
		shouted{},
	}
	dynamicLeaves = []any{"", false, 0, int64(0), 0.0, json.Number(""), []any{}, map[string]any{}, streamed{}, &shouted{}}
	valueLeaves   = slices.Concat(keyLeaves, []any{"", 0.0, float32(0), []byte{}, []level{}, derived{hidden: 1}, ratio(0), flag(false), tags{}, blob{}, labels{}, counts{}})
)

func pick[T any](d drawer, from ...T) T { return from[d.IntN(len(from))] }

func (d drawer) anyType(depth int) reflect.Type {
	switch n := d.IntN(14); {
	case depth == 0 || n > 6:
		return reflect.TypeOf(pick(d, d.leaves...))
	case n == 0:
		return reflect.PointerTo(d.anyType(depth - 1))
	case n == 1:
		return reflect.ArrayOf(d.IntN(3), d.anyType(depth-1))
	case n == 2:
		return reflect.MapOf(reflect.TypeOf(pick[any](d, "", "", 0, uint8(0), label(""), uuid.UUID{})), d.anyType(depth-1))
	case n <= 4:
		return reflect.SliceOf(d.anyType(depth - 1))
	}
	return d.structType(depth - 1)
}

func (d drawer) structType(depth int) reflect.Type {
	var fields []reflect.StructField
	for _, i := range d.Perm(pick(d, 0, 1, 1, 2, 2, 3, 3, 4, 5, 17)) {
		name := string(rune('A'+i)) + pick(d, "", "", "k_s", strings.Repeat("x", 40))
		tag := pick(d, "", "", "", "", "", "", "", "a", "-", "größe", strings.ToLower(name)) + pick(d, d.options...)
		fields = append(fields, reflect.StructField{Name: name, Type: d.anyType(depth), Tag: reflect.StructTag(fmt.Sprintf("%s:%q", d.tag, tag))})
	}
	return reflect.StructOf(fields)
}

// number is near a power of two.
func (d drawer) number() int64 {
	return pick[int64](d, 1, -1)<<pick(d, 0, 5, 7, 8, 15, 16, 31, 32, 34, 63, d.IntN(64)) + d.Int64N(3) - 1
}

func (d drawer) text() string {
	if d.IntN(300) == 0 {
		return pick(d, "\xff", "\xed\xa0\x80", strings.Repeat("y", 1<<16))
	}
	return strings.Repeat("x", pick(d, 0, 0, 7, 31, 32, 255, d.IntN(70))) + pick(d, "", "", "é", "\"\\/", "<&>", "\n\b\x00\x7f", "\u2028\ufffd", "😀", "\uff5e", "12")
}

func (d drawer) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	switch kind := t.Kind(); {
	case d.IntN(6) == 0:
	case t == timeType:
		at := time.Unix(d.number()%(1<<35), pick[int64](d, 0, 5e8, 999999999))
		at = pick(d, at, at, at, at, at, time.Time{})
		v.Set(reflect.ValueOf(at.In(pick(d, time.UTC, time.FixedZone("", -5400)))))
	case t == reflect.TypeFor[any]():
		v.Set(d.value(reflect.TypeOf(pick(d, pick(d, d.leaves...), pick(d, dynamicLeaves...), pick(d, dynamicLeaves...)))))
	case t == reflect.TypeFor[json.Number]() && d.IntN(20) > 0:
		v.SetString(pick(d, "0", "-0", "12", "1.50", "1E+400", "-1e-2", pick(d, "01", "+1", "1 ", "1,2", "e", "true", `"1"`)))
	case t == reflect.TypeFor[json.RawMessage]() && d.IntN(20) > 0:
		v.SetBytes([]byte(pick(d, "null", " 1.0 ", `"\u0061\/< "`, `{"b": [1, {}], "a":"", "a":"\n"}`, "[]", `""`, pick(d, "", "1 2", "\"\xff\"", `"\ud800"`))))
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(d.number())
	case v.CanUint():
		v.SetUint(uint64(d.number()))
	case v.CanFloat():
		v.SetFloat(pick(d, math.Copysign(0, -1), 1e21, 1e-6, 1e-7, 3.99, float64(d.number()), d.NormFloat64()*math.Pow10(d.IntN(80)-40)))
	case kind == reflect.String:
		v.SetString(d.text())
	case kind == reflect.Pointer:
		v.Set(d.value(t.Elem()).Addr())
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range d.IntN(4) {
			v.SetMapIndex(d.value(t.Key()), d.value(t.Elem()))
		}
	case kind == reflect.Struct:
		d.fill(v)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(t, pick(d, 0, 1, 1, 1, 2, 2, 3, 16), 16))
		fallthrough
	case kind == reflect.Array:
		for i := range v.Len() {
			v.Index(i).Set(d.value(t.Elem()))
		}
	}
	return v
}

// fill draws the fields of a struct.
func (d drawer) fill(v reflect.Value) {
	for f, field := range v.Fields() {
		if f.IsExported() {
			field.Set(d.value(f.Type))
		} else if f.Anonymous {
			d.fill(field)
		}
	}
}

// damage replaces a few bytes of a copy of b.
func (d drawer) damage(b []byte, pieces ...string) []byte {
	at := d.IntN(len(b) + 1)
	piece := pick(d, nil, []byte{byte(d.Uint32())}, []byte(pick(d, pieces...)), []byte(pick(d, pieces...)))
	return slices.Concat(b[:at], piece, b[min(len(b), at+pick(d, 0, 1, 1, len(piece), d.IntN(12))):])
}
