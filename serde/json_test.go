// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"encoding/json"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/serde"
)

type item struct {
	Price float64 `json:"price"`
	Count int8    `json:"count,omitempty"`
}

type sale struct {
	ID       int64             `json:"id"`
	Customer string            `json:"customer"`
	Items    []item            `json:"items"`
	At       time.Time         `json:"at,omitzero"`
	Wait     time.Duration     `json:"wait,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	Extra    any               `json:"extra,omitempty"`
}

func TestJSONIsThatOfEncodingJSON(t *testing.T) {
	s := serde.JSON[sale]()
	v := sale{
		ID: math.MaxInt64, Customer: "Zoë", Items: []item{{Price: 1.5}, {2e30, -3}}, At: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC),
		Wait: time.Second, Labels: map[string]string{"b": "1", "a": "2"},
	}
	want, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.Append([]byte("before "), v)
	if err != nil || string(got) != "before "+string(want) {
		t.Errorf("written %s, %v; want %s", got, err, want)
	}
	back, err := s.Decode(want)
	if diff := cmp.Diff(v, back); diff != "" || err != nil {
		t.Errorf("read: %v\n%s", err, diff)
	}
	if back, err = s.Decode([]byte(`{"ID": 7, "unknown": [1]}`)); err != nil || back.ID != 7 {
		t.Errorf("another case and an unknown field: %+v, %v", back, err)
	}
}

func TestJSONLosesNothing(t *testing.T) {
	free := serde.JSON[map[string]any]()
	text := `{"a":9007199254740993,"b":[0.10,"<&>"],"c":null,"d":{"e":1E400}}`
	v, err := free.Decode([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := free.Encode(v); string(got) != text || err != nil {
		t.Errorf("%s, %v; want what was read: %s", got, err, text)
	}

	type kept struct {
		ID   int            `json:"id"`
		Rest map[string]any `json:",embed"`
	}
	rest := serde.JSON[kept]()
	text = `{"id":1,"colour":"red","weight":12345678901234567890}`
	k, err := rest.Decode([]byte(text))
	if err != nil || k.Rest["colour"] != "red" {
		t.Errorf("%+v, %v", k, err)
	}
	if got, err := rest.Encode(k); string(got) != text || err != nil {
		t.Errorf("%s, %v; want %s", got, err, text)
	}
}

func TestJSONReadsWhatProgramsSend(t *testing.T) {
	s := serde.JSON[sale]()
	for _, text := range []string{"\uFEFF" + `{"id":1}`, " {\r\n\t\"id\": 1 }\n", `{"id":1,"id":1}`} {
		if v, err := s.Decode([]byte(text)); err != nil || v.ID != 1 {
			t.Errorf("%q: %+v, %v", text, v, err)
		}
	}
}

func TestJSONErrorsNameTheField(t *testing.T) {
	known := serde.JSON[sale](serde.OnlyKnownFields)
	for text, want := range map[string]string{
		`{"items":[{"price":1},{"price":"12"}]}`: `json(serde_test.sale): field "items.1.price": a JSON string, want float64`,
		`{"items":[{"count":300}]}`:              `json(serde_test.sale): field "items.0.count": 300: value out of range`,
		`{"customer":{}}`:                        `json(serde_test.sale): field "customer": a JSON object, want string`,
		`{"items":[{"colour":1}]}`:               `json(serde_test.sale): the type has no field "items.0.colour"`,
		`{"id":1`:                                `json(serde_test.sale): not JSON: unexpected EOF at byte 7`,
		`{"id":1} x`:                             `json(serde_test.sale): not JSON: invalid character 'x' after top-level value at byte 9`,
		"{\"customer\":\"Zo\xeb\"}":              `json(serde_test.sale): not JSON: field "customer": invalid UTF-8 at byte 15`,
		"":                                       `json(serde_test.sale): no bytes, want JSON`,
		"\x00\x00\x00\x00\x2a\x02a":              `json(serde_test.sale): not JSON: it begins with the header of a schema registry, for schema 42`,
		`{"at":"yesterday"}`:                     `json(serde_test.sale): field "at": parsing time "yesterday" as "2006-01-02T15:04:05Z07:00": cannot parse "yesterday" as "2006"`,
	} {
		v, err := known.Decode([]byte(text))
		if err == nil || err.Error() != want {
			t.Errorf("%q:\n got %v\nwant %s", text, err, want)
		}
		if diff := cmp.Diff(sale{}, v); diff != "" {
			t.Errorf("%q: part of a value comes with the error: %s", text, diff)
		}
	}
	_, err := known.Encode(sale{Items: []item{{Price: math.NaN()}}})
	if want := `json(serde_test.sale): field "items.0.price": unsupported value: NaN`; err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
}

func TestNullsInJSON(t *testing.T) {
	p := serde.JSON[*sale]()
	if b, err := p.Encode(nil); b != nil || err != nil {
		t.Errorf("a nil pointer is written as %q, %v", b, err)
	}
	for _, null := range [][]byte{nil, []byte("null"), []byte("\n" + strings.Repeat(" ", 20) + "null\n")} {
		if v, err := p.Decode(null); v != nil || err != nil {
			t.Errorf("%q is read as %v, %v", null, v, err)
		}
		if _, err := serde.JSON[sale]().Decode(null); !errors.Is(err, serde.ErrNull) {
			t.Errorf("%q is read with %v, want ErrNull", null, err)
		}
	}
	if v, err := p.Decode([]byte(`{"id":1}`)); err != nil || v.ID != 1 {
		t.Errorf("%v, %v", v, err)
	}
	m := serde.JSON[map[string]int]()
	if b, err := m.Encode(nil); string(b) != "null" || err != nil {
		t.Errorf("a nil map is written as %q, %v", b, err)
	}
	if v, err := m.Decode([]byte("null")); v != nil || err != nil {
		t.Errorf("null is read as %v, %v", v, err)
	}
}

func TestTypesWithoutJSON(t *testing.T) {
	type node struct {
		Next []*node
		Send chan int
	}
	for _, err := range []error{serde.JSON[node]().Err, serde.JSON[map[string]func()]().Err, serde.JSON[strings.Builder]().Err} {
		if !errors.Is(err, serde.ErrNone) {
			t.Errorf("%v, want ErrNone", err)
		}
	}
	if err := serde.JSON[node]().Err; !strings.Contains(err.Error(), "node.Send is of kind chan") {
		t.Error(err)
	}
	if s := serde.JSON[sale](); !s.Valid() {
		t.Error(s.Err)
	}
}

func BenchmarkJSON(b *testing.B) {
	v := sale{ID: 1 << 40, Customer: "customer-123", Items: []item{{1.5, 2}, {2.25, 1}}}
	text, _ := json.Marshal(v)
	s := serde.JSON[sale]()
	b.Run("encode", func(b *testing.B) {
		buf := make([]byte, 0, 512)
		for b.Loop() {
			if _, err := s.Append(buf, v); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("encode by encoding/json", func(b *testing.B) {
		for b.Loop() {
			if _, err := json.Marshal(v); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			if _, err := s.Decode(text); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("decode by encoding/json", func(b *testing.B) {
		for b.Loop() {
			var v sale
			if err := json.Unmarshal(text, &v); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkJSONOfAnyShape(b *testing.B) {
	type envelope[T any] struct {
		ID   string `json:"id"`
		Data T      `json:"data"`
	}
	text := []byte(`{"id":"0123456789abcdef","data":{"status":"new","lines":[{"sku":"a-1","n":1,"price":9.5},{"sku":"b-22","n":7,"price":19.99}]}}`)
	measureJSON[map[string]any](b, "map", text)
	measureJSON[envelope[any]](b, "any", text)
	measureJSON[envelope[json.RawMessage]](b, "raw", text)
	items := []item{{9.5, 1}, {19.99, 7}, {3, 2}}
	for i, data := range []any{items, map[string]any{"items": items}, sale{Customer: "customer-123", Items: items}} {
		s, buf := serde.JSON[envelope[any]](), make([]byte, 0, 512)
		b.Run([]string{"structs", "structs in a map", "struct with an any"}[i]+"/encode", func(b *testing.B) {
			for b.Loop() {
				if _, err := s.Append(buf, envelope[any]{"0123456789abcdef", data}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func measureJSON[T any](b *testing.B, name string, text []byte) {
	s, buf := serde.JSON[T](), make([]byte, 0, 512)
	v, err := s.Decode(text)
	b.Run(name+"/decode", func(b *testing.B) {
		for b.Loop() && err == nil {
			v, err = s.Decode(text)
		}
	})
	b.Run(name+"/encode", func(b *testing.B) {
		for b.Loop() && err == nil {
			_, err = s.Append(buf, v)
		}
	})
	if err != nil {
		b.Fatal(err)
	}
}
