// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math/big"
	"reflect"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// A Text converts the bytes of a serde to and from JSON, for the console and the HTTP API, which show values of any
// type.
//
// A value that JSON cannot represent, such as NaN or invalid UTF-8, becomes {"$bytes": "..."}, with the encoded bytes
// in Base64. A []byte that is valid UTF-8 becomes a string.
type Text struct {
	// ToJSON returns encoded bytes as JSON.
	ToJSON func(src []byte) (jsontext.Value, error)
	// FromText encodes a value that a person has typed. For a string or []byte, text is the value itself. For other
	// types it is JSON, with or without quotes.
	FromText func(text string) ([]byte, error)

	serde    *Untyped
	plain    bool // FromText takes a string without quotes
	encoding storeformat.Encoding
}

// Serde returns the serde that t was created from. It is nil for [Guess].
func (t Text) Serde() *Untyped { return t.serde }

// Encoding returns the versions of the serde that t was created from.
func (t Text) Encoding() storeformat.Encoding { return t.encoding }

// Valid reports whether t is not the zero Text.
func (t Text) Valid() bool { return t.ToJSON != nil }

// FromJSON encodes a value in the format of ToJSON. It returns nil for null.
func (t Text) FromJSON(value jsontext.Value) ([]byte, error) {
	if value.Kind() == 'n' {
		return nil, nil
	}
	text := string(value)
	if value.Kind() == '{' {
		if b, ok := fromBytesJSON(text); ok {
			return b, nil
		}
	}
	if t.plain && json.Unmarshal(value, &text) != nil {
		return nil, fmt.Errorf("%.100s is not a string", value)
	}
	return t.FromText(text)
}

// ToExactJSON is like ToJSON, but returns {"$bytes": "..."} unless FromJSON restores the value. The function same
// decides whether two different encodings have the same value.
func (t Text) ToExactJSON(src []byte, same func(a, b []byte) bool) jsontext.Value {
	if value, err := t.ToJSON(src); err == nil {
		if back, err := t.FromJSON(value); err == nil && back != nil && (bytes.Equal(src, back) || same(src, back)) {
			return value
		}
	}
	return bytesJSON(src)
}

// Text returns the functions that convert the encoded values of u to JSON and back.
func (u Untyped) Text() Text {
	if !u.Valid() {
		return Text{}
	}
	text := texter{&u, u.Type.Reflect()}.text()
	text.serde, text.encoding = &u, u.Encoding()
	return text
}

// A texter makes the functions of a Text.
type texter struct {
	*Untyped
	of reflect.Type
}

func (s texter) text() Text {
	switch t := s.of; {
	case !ownJSON(t) && (t.Kind() == reflect.String || t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8):
		return s.plainText()
	case t.Implements(messageType) && t.Kind() == reflect.Pointer:
		return s.textBy(func(v any) ([]byte, error) { return protojson.Marshal(v.(proto.Message)) },
			func(text []byte, v any) error {
				p := reflect.ValueOf(v).Elem()
				p.Set(reflect.New(t.Elem()))
				return protojson.Unmarshal(text, p.Interface().(proto.Message))
			})
	case jsonShape(t, false) != nil:
		return s.textBy(nil, nil)
	}
	return s.textBy(s.show,
		func(text []byte, v any) error {
			return json.Unmarshal(text, v, reading, json.RejectUnknownMembers(true))
		})
}

// show marshals v through a pointer, so that the pointer methods of its fields are used, as big.Rat needs.
func (s texter) show(v any) ([]byte, error) {
	p := reflect.New(s.of)
	if v != nil {
		p.Elem().Set(reflect.ValueOf(v))
	}
	return json.Marshal(p.Interface(), writing, decimals)
}

// decimals shows 617/50 as "12.34".
var decimals = json.WithMarshalers(json.MarshalToFunc(func(e *jsontext.Encoder, r *big.Rat) error {
	if digits, exact := r.FloatPrec(); exact {
		return e.WriteToken(jsontext.String(r.FloatString(digits)))
	}
	return e.WriteToken(jsontext.String(r.String()))
}))

// plainText is the Text of strings and bytes.
func (s texter) plainText() Text {
	return Text{
		plain: true,
		ToJSON: func(src []byte) (jsontext.Value, error) {
			v, null, err := s.decodeText(src)
			if null || err != nil {
				return jsontext.Value("null"), err
			}
			text := reflect.ValueOf(v).Convert(reflect.TypeFor[[]byte]()).Bytes()
			if !utf8.Valid(text) {
				return bytesJSON(src), nil
			}
			return jsontext.AppendQuote(nil, text)
		},
		FromText: func(text string) ([]byte, error) {
			v := reflect.New(s.of)
			v.Elem().Set(reflect.ValueOf(text).Convert(s.of))
			return s.Encode(v.Interface())
		},
	}
}

// textBy returns a Text that converts with the two given functions. Pass nil for both if JSON cannot represent the
// type.
func (s texter) textBy(marshal func(any) ([]byte, error), unmarshal func([]byte, any) error) Text {
	return Text{
		ToJSON: func(src []byte) (jsontext.Value, error) {
			if marshal == nil {
				return bytesJSON(src), nil
			}
			v, null, err := s.decodeText(src)
			if null || err != nil {
				return jsontext.Value("null"), err
			}
			text := jsontext.Value(nil)
			if text, err = marshal(v); err != nil || text.Compact() != nil {
				return bytesJSON(src), nil
			}
			return text, nil
		},
		FromText: func(text string) ([]byte, error) {
			if b, ok := fromBytesJSON(text); ok {
				return b, nil
			}
			if unmarshal == nil {
				return nil, fmt.Errorf(`%s cannot be represented in JSON: write its bytes as {"$bytes": "..."}, in Base64`, s.Name)
			}
			v := reflect.New(s.of).Interface()
			err := unmarshal([]byte(text), v)
			if err == nil {
				return s.Encode(v)
			}
			if quoted, bad := jsontext.AppendQuote(nil, text); bad == nil { // the user may have left out the quotes around a time or an ID
				v := reflect.New(s.of).Interface()
				if unmarshal(quoted, v) == nil {
					return s.Encode(v)
				}
			}
			return nil, fmt.Errorf("%q is not a value of %s: %w", text, s.Name, jsonError{err, []byte(text)})
		},
	}
}

func (s texter) decodeText(src []byte) (v any, null bool, err error) {
	if src == nil {
		return nil, true, nil
	}
	p := s.Type.New()
	err = s.Decode(p, src)
	return reflect.ValueOf(p).Elem().Interface(), err == nil && s.IsNull(p), err
}

// inBytes is the JSON wrapper for a value that is shown as its encoded bytes.
type inBytes struct {
	Bytes []byte `json:"$bytes"`
}

func bytesJSON(src []byte) jsontext.Value {
	text, err := json.Marshal(inBytes{src})
	if err != nil { // marshaling bytes cannot fail
		panic(err)
	}
	return text
}

func fromBytesJSON(text string) ([]byte, bool) {
	var b inBytes
	err := json.Unmarshal([]byte(text), &b, json.RejectUnknownMembers(true))
	return b.Bytes, err == nil && b.Bytes != nil
}

// Guess is the Text for bytes of an unknown encoding: valid JSON is unchanged, and other text becomes a string.
var Guess = Text{
	ToJSON: func(src []byte) (jsontext.Value, error) {
		switch text := jsontext.Value(bytes.Clone(src)); {
		case src == nil:
			return jsontext.Value("null"), nil
		case text.IsValid() && text.Compact() == nil:
			return text, nil
		case utf8.Valid(src) && !bytes.ContainsRune(src, 0):
			return jsontext.AppendQuote(nil, src)
		}
		return bytesJSON(src), nil
	},
	FromText: func(text string) ([]byte, error) {
		if b, ok := fromBytesJSON(text); ok {
			return b, nil
		}
		return []byte(text), nil
	},
}
