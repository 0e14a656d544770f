// SPDX-License-Identifier: Apache-2.0

// Package jsondoc reads and edits JSON one level at a time. Values stay in text form, so fields keep their order and
// numbers keep their digits.
//
// [Parse] validates a text once. The methods of [Value] rely on that, and their results alias the text.
package jsondoc

import (
	"bytes"
	"encoding/json/jsontext"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A Value is valid JSON without surrounding white space. A nil Value is absent.
type Value []byte

// Null is JSON's null.
var Null = Value("null")

// A Kind is the type of a value, spelled for use in error messages.
type Kind string

// The kinds. An absent value is a null.
const (
	KindNull   Kind = "null"
	KindBool   Kind = "a boolean"
	KindNumber Kind = "a number"
	KindString Kind = "a string"
	KindArray  Kind = "an array"
	KindObject Kind = "an object"
)

const space = " \t\r\n"

var duplicates = jsontext.AllowDuplicateNames(true)

// Parse returns text as a Value, and reports whether it is a single JSON value in UTF-8. Duplicate names in an object
// are allowed.
func Parse(text []byte) (Value, bool) {
	text = bytes.Trim(text, space)
	if len(text) == 0 || strings.IndexByte(`{["-0123456789tfn`, text[0]) < 0 || !jsontext.Value(text).IsValid(duplicates) {
		return nil, false
	}
	return slices.Clip(text), true
}

// Of converts a record's key or value to a Value: JSON stays as it is, other text becomes a string, and nil stays nil.
func Of(data []byte) Value {
	if v, ok := Parse(data); ok || data == nil {
		return v
	}
	return String(data)
}

// Data converts v to a record's key or value: a string loses its quotes, and a null becomes nil.
func (v Value) Data() []byte {
	if v.Kind() == KindNull {
		return nil
	}
	return v.Text()
}

// String returns text as a JSON string. Bytes that are not UTF-8 become U+FFFD.
func String[T ~string | ~[]byte](text T) Value { return AppendString(nil, text) }

// AppendString appends the result of [String] to dst.
func AppendString[T ~string | ~[]byte](dst []byte, text T) []byte {
	dst, _ = jsontext.AppendQuote(dst, text) // the error only reports that bytes were replaced
	return dst
}

// Float returns a number, or the string "NaN", "+Inf" or "-Inf".
func Float(f float64, bits int) Value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return String(strconv.FormatFloat(f, 'g', -1, bits))
	}
	return AppendFloat(nil, f, bits)
}

// AppendFloat appends the shortest decimal that identifies the finite f. It always has a point or an exponent.
func AppendFloat(dst []byte, f float64, bits int) []byte {
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	out := strconv.AppendFloat(dst, f, 'f', -1, bits)
	if bytes.IndexByte(out[len(dst):], '.') < 0 {
		out = append(out, ".0"...)
	}
	return out
}

// Kind returns the type of v.
func (v Value) Kind() Kind {
	if len(v) == 0 {
		return KindNull
	}
	switch v[0] {
	case 'n':
		return KindNull
	case 't', 'f':
		return KindBool
	case '"':
		return KindString
	case '[':
		return KindArray
	case '{':
		return KindObject
	}
	return KindNumber
}

// IsWhole reports whether v is a number without a point and an exponent.
func (v Value) IsWhole() bool { return v.Kind() == KindNumber && !bytes.ContainsAny(v, ".eE") }

// Text returns the content of a string, and the JSON of any other value.
func (v Value) Text() []byte {
	switch {
	case v.Kind() != KindString:
		return v
	case bytes.IndexByte(v, '\\') < 0:
		return v[1 : len(v)-1 : len(v)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, v) // v is valid
	return text
}

// Elements returns the elements of an array, or nil if v is not an array.
func (v Value) Elements() (all []Value) {
	if v.Kind() != KindArray {
		return nil
	}
	for one, rest := next(v[1:]); one != nil; one, rest = next(rest) {
		all = append(all, one)
	}
	return all
}

// Fields returns the fields of an object, or none if v is not an object. The result reuses the memory of the argument,
// which may be nil.
func (v Value) Fields(reuse Object) Object {
	o := reuse[:0]
	if v.Kind() != KindObject {
		return o
	}
	for name, rest := next(v[1:]); name != nil; name, rest = next(rest) {
		f := Field{Name: name.Text()}
		f.Value, rest = next(rest)
		o = append(o, f)
	}
	return o
}

// Get returns the value of the last field with the given name, or nil if there is none or v is not an object.
func (v Value) Get(name string) Value {
	var buf [16]Field
	return v.Fields(buf[:]).Get(name)
}

// next returns the first value in the rest of an object or array, or nil at its end.
func next(text []byte) (_ Value, rest []byte) {
	for text[0] <= ' ' || text[0] == ',' || text[0] == ':' {
		text = text[1:]
	}
	n := 0
	switch text[0] {
	case '}', ']':
		return nil, nil
	case '"':
		n = endOfString(text, 0)
	case '{', '[':
		n = endOfNested(text)
	default:
		for text[n] > ' ' && text[n] != ',' && text[n] != '}' && text[n] != ']' {
			n++
		}
	}
	return text[:n:n], text[n:]
}

func endOfString(text []byte, i int) int {
	for i++; text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

func endOfNested(text []byte) int {
	for i, depth := 0, 0; ; i++ {
		switch text[i] {
		case '"':
			i = endOfString(text, i) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
}
