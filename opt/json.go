// SPDX-License-Identifier: Apache-2.0

package opt

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"math"
	"strconv"
	"strings"
)

// MarshalJSONTo writes the value with the options of e, or null.
func (o V[T]) MarshalJSONTo(e *jsontext.Encoder) error {
	if !o.OK {
		return e.WriteToken(jsontext.Null)
	}
	if text := basicJSON(o.Value); text != nil {
		return e.WriteValue(text)
	}
	return write(e, new(o.Value))
}

// write encodes *p. It escapes the same characters as MarshalJSON, because both must produce the same bytes for a key.
func write(e *jsontext.Encoder, p any) error {
	options := e.Options()
	if quotes(options) {
		options = strict
	}
	text, err := jsonv2.Marshal(p, options, escapes)
	if err != nil {
		return err
	}
	return e.WriteValue(text)
}

func read(d *jsontext.Decoder, p any) error {
	if !quotes(d.Options()) {
		return jsonv2.UnmarshalDecode(d, p)
	}
	text, err := d.ReadValue()
	if err != nil {
		return err
	}
	return json.Unmarshal(text, p)
}

// quotes reports whether the options include ",string" from a struct tag. A V ignores that option.
func quotes(options jsonv2.Options) bool {
	quoted, _ := jsonv2.GetOption(options, jsonv2.StringifyNumbers)
	return quoted
}

var (
	escapes = jsonv2.JoinOptions(jsontext.EscapeForHTML(true), jsontext.EscapeForJS(true))
	strict  = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))
)

// UnmarshalJSONFrom reads a value with the options of d, or null for none.
func (o *V[T]) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	*o = V[T]{}
	if d.PeekKind() == jsontext.KindNull {
		return d.SkipValue()
	}
	err := read(d, &o.Value)
	o.OK = err == nil
	return err
}

// MarshalJSON writes the value as JSON, or null. Text that is not UTF-8 is an error.
func (o V[T]) MarshalJSON() ([]byte, error) {
	if !o.OK {
		return []byte("null"), nil
	}
	if text := basicJSON(o.Value); text != nil {
		return text, nil
	}
	return jsonv2.Marshal(new(o.Value), strict)
}

// UnmarshalJSON reads a value, or null for none.
func (o *V[T]) UnmarshalJSON(src []byte) error {
	*o = V[T]{}
	if string(src) == "null" {
		return nil
	}
	if o.OK = readBasic(src, &o.Value); o.OK {
		return nil
	}
	if err := json.Unmarshal(src, &o.Value); err != nil {
		return err
	}
	o.OK = true
	return nil
}

// Package json costs several times as much as encoding a number or a short string directly. So the functions below
// handle the common types, in the cases where the result is certainly the same.

// basicJSON returns the JSON of a value of a common type, or nil.
func basicJSON(v any) []byte {
	switch v := v.(type) {
	case bool:
		return strconv.AppendBool(nil, v)
	case int:
		return strconv.AppendInt(nil, int64(v), 10)
	case int64:
		return strconv.AppendInt(nil, v, 10)
	case float64:
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			return jsontext.AppendFloat(make([]byte, 0, 24), v, 64)
		}
	case string:
		if isPlain(v) {
			return append(append(append(make([]byte, 0, len(v)+2), '"'), v...), '"')
		}
	}
	return nil
}

// readBasic decodes src into *p if that has a common type, and reports whether it did.
func readBasic(src []byte, p any) bool {
	switch p := p.(type) {
	case *int:
		n, err := strconv.Atoi(string(src))
		return setIfValid(err == nil, src, p, n)
	case *int64:
		n, err := strconv.ParseInt(string(src), 10, 64)
		return setIfValid(err == nil, src, p, n)
	case *float64:
		x, err := strconv.ParseFloat(string(src), 64)
		return setIfValid(err == nil, src, p, x)
	case *bool:
		if text := string(src); text == "true" || text == "false" {
			*p = text == "true"
			return true
		}
	case *string:
		if len(src) >= 2 && src[0] == '"' {
			text := string(src[1 : len(src)-1])
			return setIfValid(isPlain(text), src, p, text)
		}
	}
	return false
}

// setIfValid stores v in *p if parsing src has succeeded and src is valid JSON. The check is needed because package
// strconv also accepts +1 and NaN.
func setIfValid[T any](parsed bool, src []byte, p *T, v T) bool {
	ok := parsed && json.Valid(src)
	if ok {
		*p = v
	}
	return ok
}

// isPlain reports whether text is ASCII that package json does not escape.
func isPlain(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool {
		return c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&'
	})
}
