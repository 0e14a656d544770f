// SPDX-License-Identifier: Apache-2.0

package keytrace

import (
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/encoding/serdecore/quickjson"
	"github.com/millrace/millrace/internal/plan"
)

// Values between operators need have no serde, so this file formats them by their type.

// maxText is the length at which a key, a value or a note is truncated, in bytes.
const maxText = 4 << 10

// show returns an addressable value as JSON. A value that JSON cannot represent becomes a string in the style of
// fmt's %+v, and a long value becomes a string with its beginning.
func show(v reflect.Value) (text jsontext.Value, truncated bool) {
	if v = unwrap(v); !v.IsValid() {
		return jsontext.Value("null"), false
	}
	if isText(v.Type()) {
		return showText(v)
	}
	var out bounded
	err := marshal(&out, v)
	if text = out.text; err == nil && text.Compact() == nil {
		return text, false
	}
	if !out.truncated {
		out = bounded{}
		describe(&out, v, 0)
	}
	return quote(string(out.text)), out.truncated
}

// unwrap returns the program's value inside wrappers, pointers to wrappers, and opt.V. It returns the zero Value for
// none.
func unwrap(v reflect.Value) reflect.Value {
	for {
		p := v
		if v.Kind() != reflect.Pointer {
			p = v.Addr()
		}
		switch wrapper, ok := reflect.TypeAssert[plan.Wrapper](p); {
		case p.IsNil():
			return reflect.Value{}
		case ok:
			if v = reflect.ValueOf(wrapper.TracedValue()); !v.IsValid() {
				return v
			}
			if v.Kind() != reflect.Pointer {
				p = reflect.New(v.Type())
				p.Elem().Set(v)
				v = p
			}
			v = v.Elem()
		case !nullable.IsOpt(v.Type()):
			return v
		case v.FieldByName("OK").Bool():
			v = v.FieldByName("Value")
		default:
			return reflect.Value{}
		}
	}
}

var marshalers = [...]reflect.Type{
	reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.MarshalerTo](), reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextAppender](),
}

// isText reports whether t is a string or a byte slice without a JSON format of its own.
func isText(t reflect.Type) bool {
	return (t.Kind() == reflect.String || t.Kind() == reflect.Slice && t.Elem() == reflect.TypeFor[byte]()) &&
		!slices.ContainsFunc(marshalers[:], reflect.PointerTo(t).Implements)
}

func isBytes(t reflect.Type) bool { return t.Kind() == reflect.Slice && isText(t) }

// inBytes shows bytes that are not UTF-8, as [serdecore.Text] does.
type inBytes struct {
	Bytes []byte `json:"$bytes"`
}

func showText(v reflect.Value) (_ jsontext.Value, truncated bool) {
	if v.Kind() == reflect.Slice && v.IsNil() {
		return jsontext.Value("null"), false
	}
	if truncated = v.Len() > maxText; truncated {
		v = v.Slice(0, maxText)
	}
	text := v.Convert(reflect.TypeFor[string]()).String()
	if truncated || utf8.ValidString(text) {
		return quote(text), truncated
	}
	encoded, _ := json.Marshal(inBytes{[]byte(text)}) // bytes always have an encoding
	return encoded, false
}

// quote returns text as a JSON string. Invalid UTF-8 is replaced.
func quote(text string) jsontext.Value {
	quoted, _ := jsontext.AppendQuote(nil, text)
	return quoted
}

// clip truncates the text of a note, which may contain an error of the program.
func clip(text string) string {
	if len(text) > maxText {
		text = text[:maxText] + " (truncated)"
	}
	return strings.ToValidUTF8(text, "\ufffd")
}

// marshal writes an addressable value as JSON. It stops early if the value is long.
func marshal(out *bounded, v reflect.Value) (err error) {
	defer func() {
		if recover() != nil { // the program's own MarshalJSON must not end a task
			err = errors.ErrUnsupported
		}
	}()
	message, ok := reflect.TypeAssert[proto.Message](v)
	if !ok {
		return json.MarshalWrite(out, v.Addr().Interface(), quickjson.Writing)
	}
	text, err := protojson.Marshal(message)
	if err == nil {
		_, err = out.Write(text)
	}
	return err
}

// A bounded is a writer that keeps the first maxText bytes.
type bounded struct {
	text      []byte
	truncated bool
}

var errTooLong = errors.New("the value is too long")

func (b *bounded) Write(p []byte) (int, error) {
	n := min(len(p), maxText-len(b.text))
	if b.text = append(b.text, p[:n]...); n < len(p) {
		b.truncated = true
		return n, errTooLong
	}
	return n, nil
}

// maxDepth ends the description of a value that contains itself.
const maxDepth = 10

// describe writes v much as %+v does. Package fmt would overflow the stack on a map or slice that contains itself, and
// would format all of a huge value.
func describe(out *bounded, v reflect.Value, depth int) {
	put := func(format string, args ...any) { _, _ = fmt.Fprintf(out, format, args...) } // out notes its own error
	switch kind := v.Kind(); {
	case out.truncated:
	case depth > maxDepth:
		put("...")
	case !v.IsValid():
		put("nil")
	case kind == reflect.Pointer || kind == reflect.Interface:
		describe(out, v.Elem(), depth+1)
	case kind == reflect.Struct:
		put("{")
		separator := ""
		for field, value := range v.Fields() {
			if field.Tag.Get("json") != "-" {
				put("%s%s:", separator, field.Name)
				describe(out, value, depth+1)
				separator = " "
			}
		}
		put("}")
	case kind == reflect.Slice || kind == reflect.Array:
		put("[")
		for i := 0; i < v.Len() && !out.truncated; i++ {
			put("%s", " "[:min(i, 1)])
			describe(out, v.Index(i), depth+1)
		}
		put("]")
	case kind == reflect.Map:
		put("map[")
		for i, entries := 0, v.MapRange(); entries.Next() && !out.truncated; i++ {
			put("%s", " "[:min(i, 1)])
			describe(out, entries.Key(), depth+1)
			put(":")
			describe(out, entries.Value(), depth+1)
		}
		put("]")
	default:
		put("%v", v)
	}
}

// decode returns encoded bytes as JSON. It guesses the format of bytes that the serde cannot decode.
func decode(text serdecore.Text, encoded []byte) (value jsontext.Value) {
	defer func() {
		if _ = recover(); value == nil { // a serde of the program may panic
			value, _ = serdecore.Guess.ToJSON(encoded)
		}
	}()
	if text.Valid() && encoded != nil {
		if decoded, err := text.ToJSON(slices.Clone(encoded)); err == nil { // a serde may retain its input
			return decoded
		}
	}
	return nil
}

// formatRaw returns an encoded record as it is shown.
func formatRaw(key jsontext.Value, values serdecore.Text, r *plan.Raw) *Record {
	record := &Record{Key: key, Timestamp: r.Timestamp}
	if r.Value != nil {
		record.Value = decode(values, r.Value)
	}
	if record.Truncated = len(record.Value) > maxText; record.Truncated {
		record.Value = quote(string(record.Value[:maxText]))
	}
	return record
}
