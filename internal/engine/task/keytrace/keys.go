// SPDX-License-Identifier: Apache-2.0

package keytrace

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/serdecore/quickjson"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/window"
)

// MaxKeyBytes is the length of the longest key that can be followed, as text.
const MaxKeyBytes = 1 << 10

// Accepts reports whether text can be a key of one of the nodes. A string or []byte key is given as it is, and other
// keys as JSON, with or without quotes. "null" is also the null key. A windowed key is given without its window.
func Accepts(nodes []*plan.Node, text string) bool {
	return text == "null" || slices.ContainsFunc(nodes, func(n *plan.Node) bool {
		if n.KeyType == nil {
			return false
		}
		t := n.KeyType
		for isWindowed(t) {
			t = t.Field(0).Type
		}
		return parse(t, text).IsValid() || !hasJSON(t)
	})
}

// A keySet holds the followed keys. Key types change along a topology, so it parses the keys for each type it meets.
type keySet struct {
	texts []string
	tests map[reflect.Type]func(key reflect.Value) bool
}

func newKeySet(texts []string) keySet {
	return keySet{texts, map[reflect.Type]func(reflect.Value) bool{}}
}

// has reports whether p points to a followed key, in any window. p may be nil.
func (s keySet) has(p any) bool {
	if p == nil {
		return false
	}
	key := reflect.ValueOf(p).Elem()
	return s.testOf(key.Type())(key)
}

func (s keySet) testOf(t reflect.Type) func(reflect.Value) bool {
	test := s.tests[t]
	if test == nil {
		test = s.newTest(t)
		s.tests[t] = test
	}
	return test
}

// newTest returns the test for keys of type t. It runs for every record of the task, so usual types avoid JSON.
func (s keySet) newTest(t reflect.Type) func(reflect.Value) bool {
	if isWindowed(t) {
		inner := s.testOf(t.Field(0).Type)
		return func(key reflect.Value) bool { return inner(key.Field(0)) }
	}
	var parsed []reflect.Value
	for _, text := range s.texts {
		if v := parse(t, text); v.IsValid() {
			parsed = append(parsed, v)
		}
	}
	switch {
	case t.Size() == 0: // topic.NoKey
		followed := slices.Contains(s.texts, "null")
		return func(reflect.Value) bool { return followed }
	case isBytes(t):
		null := slices.Contains(s.texts, "null")
		return func(key reflect.Value) bool {
			return null && key.IsNil() || slices.ContainsFunc(parsed, func(v reflect.Value) bool { return bytes.Equal(v.Bytes(), key.Bytes()) })
		}
	case isFlat(t) && hasJSON(t):
		return func(key reflect.Value) bool { return slices.ContainsFunc(parsed, key.Equal) }
	}
	all := keySet{texts: slices.Clone(s.texts)}
	for _, v := range parsed {
		text, _ := show(v)
		all.texts = append(all.texts, textOf(text))
	}
	return func(key reflect.Value) bool {
		text, _ := show(key)
		return all.hasJSON(text)
	}
}

// hasJSON reports whether a key that is given as JSON is followed.
func (s keySet) hasJSON(key jsontext.Value) bool { return slices.Contains(s.texts, textOf(key)) }

// textOf returns a key as a person types it: a string without its quotes.
func textOf(key jsontext.Value) string {
	if key.Kind() == '"' {
		text, _ := jsontext.AppendUnquote(nil, key) // key is valid JSON
		return string(text)
	}
	return string(key)
}

// format returns a record as it is shown. The argument key replaces the record's own.
func (s keySet) format(key any, r plan.Traced) *Record {
	record, k := &Record{Timestamp: r.Timestamp, Combined: r.Combined}, reflect.ValueOf(key).Elem()
	if isWindowed(k.Type()) {
		record.Window = &Window{Start: k.FieldByName("Start").Int()}
		if end := k.FieldByName("End"); end.IsValid() {
			record.Window.End = new(end.Int())
		} else {
			record.Window.Index = new(k.FieldByName("Index").Int())
		}
	}
	for isWindowed(k.Type()) {
		k = k.Field(0)
	}
	if record.Key, record.Truncated = show(k); k.Type().Size() == 0 {
		record.Key = jsontext.Value("null")
	}
	if text := textOf(record.Key); !s.has(key) && len(text) <= MaxKeyBytes {
		record.Follow = &text
	}
	if r.Value != nil {
		var truncated bool
		record.Value, truncated = show(reflect.ValueOf(r.Value).Elem())
		record.Truncated = record.Truncated || truncated
	}
	return record
}

// parse returns the key of type t that text stands for, or the zero Value if there is none.
func parse(t reflect.Type, text string) (key reflect.Value) {
	defer func() { _ = recover() }() // the program's own UnmarshalJSON must not end a task
	if nullable.IsOpt(t) {
		return parse(nullable.Present(t), text) // such keys are compared as text
	}
	if isText(t) {
		var raw inBytes
		if json.Unmarshal([]byte(text), &raw, json.RejectUnknownMembers(true)) == nil && raw.Bytes != nil {
			text = string(raw.Bytes)
		}
		v := reflect.New(t).Elem()
		v.Set(reflect.ValueOf(text).Convert(t))
		return v
	}
	if text == "null" || t.Size() == 0 { // JSON would turn a null into the zero value
		return reflect.Value{}
	}
	quoted, _ := jsontext.AppendQuote(nil, text) // invalid UTF-8 matches no key
	for _, form := range [][]byte{[]byte(text), quoted} {
		if p := reflect.New(t); unmarshal(form, p) == nil {
			return p.Elem()
		}
	}
	return reflect.Value{}
}

func unmarshal(text []byte, p reflect.Value) error {
	if t := p.Type().Elem(); t.Kind() == reflect.Pointer && t.Implements(reflect.TypeFor[proto.Message]()) {
		p.Elem().Set(reflect.New(t.Elem()))
		return protojson.Unmarshal(text, p.Elem().Interface().(proto.Message))
	}
	return json.Unmarshal(text, p.Interface(), quickjson.Writing, json.RejectUnknownMembers(true))
}

// isWindowed reports whether t is a key type of package window, whose first field is the key without the window.
func isWindowed(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.PkgPath() == reflect.TypeFor[window.TimeSpec]().PkgPath() && t.NumField() > 0 && t.Field(0).Name == "Key"
}

// isFlat reports whether == compares the contents of values of t.
func isFlat(t reflect.Type) bool {
	switch kind := t.Kind(); {
	case nullable.IsOpt(t):
		return false
	case kind == reflect.Array:
		return isFlat(t.Elem())
	case kind == reflect.Struct:
		return !slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return !f.IsExported() || !isFlat(f.Type) })
	default:
		return kind <= reflect.Float64 || kind == reflect.String
	}
}

// hasJSON reports whether keys of type t are shown as JSON. Other keys are followed by the text that show returns.
func hasJSON(t reflect.Type) bool { return marshal(new(bounded), reflect.New(t).Elem()) == nil }
