// SPDX-License-Identifier: Apache-2.0

// Package rows parses the keys and values that sinks receive: JSON objects into fields, and change events into rows.
// Values keep their original text, so that numbers lose no digits.
package rows

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"
)

// A Value is valid JSON without surrounding whitespace.
type Value []byte

// Null reports whether the value is null or missing.
func (v Value) Null() bool { return len(v) == 0 || v[0] == 'n' }

// Kind returns the kind of the value's first token.
func (v Value) Kind() jsontext.Kind { return jsontext.Value(v).Kind() }

// Text returns the unquoted content of a string, or the JSON text of any other value.
func (v Value) Text() string {
	switch {
	case len(v) == 0 || v[0] != '"':
		return string(v)
	case bytes.IndexByte(v, '\\') < 0:
		return string(v[1 : len(v)-1])
	}
	text, _ := jsontext.AppendUnquote(nil, v) // a Value is valid
	return string(text)
}

// Scalar converts a non-object key or value to JSON. Valid JSON is kept, and other text becomes a string.
func Scalar(src []byte) (Value, error) {
	if jsontext.Value(src).IsValid() {
		return bytes.TrimSpace(src), nil
	}
	return Quote(src)
}

// Quote returns a text as a JSON string.
func Quote(text []byte) (Value, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("it is neither JSON nor UTF-8 text: set a converter")
	}
	return jsontext.AppendQuote(nil, text)
}

// A Field is a member of an object.
type Field struct {
	Name  string
	Value Value
}

// A Row is the fields of an object, in their order.
type Row []Field

// Get returns the value of a field, or nil.
func (r Row) Get(name string) Value {
	for i := range r {
		if r[i].Name == name {
			return r[i].Value
		}
	}
	return nil
}

// Append appends the row as a JSON object.
func (r Row) Append(dst []byte) []byte {
	dst = append(dst, '{')
	for i, f := range r {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst, _ = jsontext.AppendQuote(dst, f.Name) // a name is UTF-8
		dst = append(append(dst, ':'), f.Value...)
	}
	return append(dst, '}')
}

// IsObject reports whether src begins like a JSON object.
func IsObject(src []byte) bool { return jsontext.Value(src).Kind() == '{' }

// A Parser parses JSON objects. The zero value is ready to use. It is not safe for concurrent use.
type Parser struct {
	in     bytes.Buffer
	tokens jsontext.Decoder
	names  map[string]string // interned field names, by their quoted form
	fields Row
}

const maxNames = 4096

// Row returns the fields of an object. On success the row is never nil. Its values alias src.
func (p *Parser) Row(src []byte) (Row, error) {
	if !IsObject(src) {
		return nil, errors.New("it is not a JSON object")
	}
	if err := p.scan(src); err != nil {
		return nil, fmt.Errorf("it is not valid JSON: %w", err)
	}
	if len(p.fields) == 0 {
		return Row{}, nil
	}
	return slices.Clone(p.fields), nil
}

func (p *Parser) scan(src []byte) error {
	p.in, p.fields = *bytes.NewBuffer(src), p.fields[:0]
	p.tokens.Reset(&p.in)
	if _, err := p.tokens.ReadToken(); err != nil {
		return err
	}
	for p.tokens.PeekKind() != '}' {
		quoted, err := p.tokens.ReadValue()
		if err != nil {
			return err
		}
		name := p.name(quoted)
		value, err := p.tokens.ReadValue()
		if err != nil {
			return err
		}
		end := int(p.tokens.InputOffset())
		p.fields = append(p.fields, Field{name, src[end-len(value) : end : end]})
	}
	if _, err := p.tokens.ReadToken(); err != nil {
		return err
	}
	if _, err := p.tokens.ReadToken(); !errors.Is(err, io.EOF) {
		return errors.New("there is more after the object")
	}
	return nil
}

func (p *Parser) name(quoted []byte) string {
	name, ok := p.names[string(quoted)]
	if !ok {
		if p.names == nil || len(p.names) >= maxNames {
			p.names = map[string]string{}
		}
		name = Value(quoted).Text()
		p.names[string(quoted)] = name
	}
	return name
}
