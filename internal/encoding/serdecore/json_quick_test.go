// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/encoding/serdecore/quickjson"
	"github.com/millrace/millrace/internal/testkit"
)

// verbatim keeps the text that it is given.
type verbatim struct{ Text string }

func (v verbatim) MarshalJSON() ([]byte, error) {
	return jsonv1.MarshalIndent([]string{v.Text}, "", " ")
}
func (v *verbatim) UnmarshalJSON(b []byte) error { v.Text += string(b); return nil }

// streamed has only the methods of the standard library's version 2.
type streamed struct{ N int }

func (streamed) MarshalJSONTo(e *jsontext.Encoder) error      { return e.WriteToken(jsontext.True) }
func (*streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error { return d.SkipValue() }

type document map[string]any

type holder struct {
	A any
	B any `json:",omitempty"`
	C any `json:",omitzero"`
}

type tree struct {
	*Common
	Next *tree `json:",omitempty"`
}

var (
	jsonToken  = regexp.MustCompile(`"(\\.|[^"\\])*"|[\w.+-]+|\[[^][]*]|{[^{}]*}`)
	jsonPieces = append(strings.Fields(`null true "true" "null" "" "12" "+1" "0x1" "1e2" 0 -0 01 1.0 1. 1e2 1E+400 1e-400 3.4028236e38 256 -129 18446744073709551616
		-9223372036854775809 0.1000000000000000055511151231257827 [] {} [1,2] [null] [1,] {"a":1,"a":2} {"1":1,"01":2} {"a":{"x":[1]},"a":{"y":false}} "a" "A" "\u0061" "AKS" "A\u212a_\u017f" "GRÖßE"
		\ud800 \udc00\ud800 \ud83d\ude00 \u0000 \x , : " "QQ" "QR==" "Q\nQ==" "2026-01-02T3:04:05,1+24:00" "2026-02-30T00:00:00Z" "2026-01-02T03:04:05\u005a"`), " ", "\t", "\x00", "\xc3")
)

// jsonCase draws a type. The standard library must agree with all that quickjson writes and accepts of it.
func jsonCase(t *testing.T, seed uint64, text []byte) (quick int) {
	d := drawer{
		rand.New(rand.NewPCG(seed, 0)), "json",
		[]string{"", "", "", "", "", ",omitempty", ",omitzero", ",omitempty,omitzero"},
		slices.Concat(valueLeaves, []any{verbatim{}, big.Int{}, tree{}, jsonv1.RawMessage{}, []any{}, map[string]any{}, holder{}, new(any), document{}}),
	}
	switch seed % 8 {
	case 0:
		d.leaves = append(d.leaves, streamed{}, jsonv1.Number(""), []fmt.Stringer{})
	case 1:
		d.options = append(d.options, ",string", ",case:strict", ",embed")
	}
	typ := pick(d, d.structType, d.structType, d.anyType)(2)
	codec, known := quickjson.For(typ, false), false
	if jsonShape(typ, false) != nil || codec == nil {
		return 0
	}
	read := func(text []byte) bool {
		if d.IntN(2) == 0 { // a new one tries exact names first
			known = d.IntN(4) == 0
			codec = quickjson.For(typ, known)
		}
		got, want := reflect.New(typ).Interface(), reflect.New(typ).Interface()
		lent := bytes.Clone(text)
		if !codec.Read(lent, got) {
			return false
		}
		if !bytes.Equal(lent, text) {
			t.Fatalf("seed %d: the input %q was changed", seed, text)
		}
		clear(lent)
		codec.Read(lent, reflect.New(typ).Interface()) // the library reads from a copy, whose memory it uses again
		if err := json.Unmarshal(text, want, reading, json.RejectUnknownMembers(known)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %v reads %q as\n%+v, want\n%+v, %v", seed, typ, text, got, want, err)
		}
		return true
	}
	read(text)
	for range 4 {
		v, out := d.value(typ).Addr().Interface(), new(bytes.Buffer)
		if !codec.Write(out, v) {
			continue
		}
		want, err := json.Marshal(v, writing)
		if err != nil || !bytes.Equal(out.Bytes(), want) {
			t.Fatalf("seed %d: %v is written as\n%s, want\n%s, %v", seed, typ, out, want, err)
		}
		if read(want) {
			quick++
		}
		if len(text) > 0 { // each field twice
			read(slices.Concat(text[:len(text)-1], []byte(","), want[1:]))
		}
		text = want
		tokens := jsonToken.FindAllIndex(want[1:min(len(want), 1000)], -1)
		for range min(8, 2*len(tokens)) {
			at := pick(d, tokens...)
			read(slices.Concat(want[:1+at[0]], []byte(pick(d, jsonPieces...)), want[1+at[1]:]))
			read(d.damage(want, jsonPieces...))
		}
	}
	return quick
}

func TestBothJSONLibrariesAgree(t *testing.T) {
	quick := 0
	for _, seed := range testkit.Seeds(t, 1000) {
		quick += jsonCase(t, seed, nil)
	}
	if quick < 2000 {
		t.Errorf("only %d of 4000 values took the quick way", quick)
	}
}

func FuzzBothJSONLibrariesAgree(f *testing.F) {
	f.Add(uint16(2), []byte(`{"A":[1,"x",{"B":null}],"b":-1.5e3}`))
	f.Fuzz(func(t *testing.T, seed uint16, text []byte) { jsonCase(t, uint64(seed%4096), text) }) // types are never freed
}

func TestNamesInAnotherCaseAreReadBetweenExactOnes(t *testing.T) {
	type event struct {
		Text verbatim `json:"text"`
		N    int      `json:"n"`
	}
	s := JSON[event]()
	for _, text := range []string{`{"text":1,"n":2}`, `{"text":1,"N":2}`, `{"text":1,"n":2}`, `{"TEXT":1,"other":[],"n":2}`} {
		if got, err := s.Decode([]byte(text)); err != nil || got != (event{verbatim{"1"}, 2}) {
			t.Errorf("%s is read as %+v, %v", text, got, err)
		}
	}
}

func TestAnAnyThatJSONCannotCarryIsAnError(t *testing.T) {
	members, elements := map[string]any{}, []any{nil}
	ring, byMap := new(holder), new(holder)
	members["self"], elements[0], ring.A, byMap.A = members, elements, ring, map[string]any{"self": byMap}
	for _, c := range []struct {
		v    any
		want string
	}{{members, "cycle"}, {elements, "cycle"}, {ring, "cycle"}, {byMap, "cycle"}, {[]any{math.NaN()}, "NaN"}, {math.Inf(-1), "Inf"}, {map[string]any{"\xff": 1}, "UTF-8"}} {
		if _, err := JSON[any]().Encode(c.v); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%T: %.100v, want %s", c.v, err, c.want)
		}
	}
	if text, err := JSON[map[any]int]().Encode(map[any]int{1.5: 1}); err == nil {
		t.Errorf("a float in an any is written as a name: %s", text)
	}
	type quoted struct {
		M *map[string]any `json:",string"` //nolint:staticcheck // the mistake under test
	}
	if text, err := JSON[quoted]().Encode(quoted{&map[string]any{}}); err == nil {
		t.Errorf("a map with the option string is written as %s", text)
	}
}

func TestAnAnyIsWrittenAndReadTheQuickWay(t *testing.T) {
	const text = `{"A":[1.50,"\n",{"a":null,"b":true}],"B":{},"C":-1e400}`
	for _, v := range []any{new(any), new(map[string]any), new(holder), new(jsonv1.RawMessage)} {
		codec, out := quickjson.For(reflect.TypeOf(v).Elem(), false), new(bytes.Buffer)
		if !codec.Read([]byte(text), v) || !codec.Write(out, v) || out.String() != text {
			t.Errorf("%T gives %s", v, out)
		}
	}
}
