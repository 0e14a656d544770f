// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
)

const jsonSpace = " \t\r\n"

// jsonFormat chooses between [JSON] and [JSONL] by looking at the start of a file (head), because each format is often
// saved with the other's extension. If that is inconclusive, it returns the format of the extension (named).
func jsonFormat(named string, head []byte) string {
	head = bytes.TrimLeft(head, jsonSpace)
	first := bytes.TrimRight(head[:lineLength(head)], jsonSpace)
	switch {
	case len(first) == 0:
		return named
	case string(first) == "[" || string(first) == "{":
		return JSON
	case first[0] == '[' && bytes.HasPrefix(bytes.TrimLeft(first[1:], jsonSpace), []byte("{")):
		return JSON
	case wholeObject(first):
		return JSONL
	}
	return named
}

func wholeObject(line []byte) bool {
	return line[0] == '{' && jsontext.Value(line).IsValid(jsontext.AllowInvalidUTF8(true))
}

// nextValue returns the next record of a JSON file: the next element of a top-level array, or the next top-level value.
func (r *Reader) nextValue() (raw []byte, line int64, ok bool) {
	r.at.line = max(r.at.line, 1)
	for rest := r.rest(); len(rest) > 0; rest = r.rest() {
		switch c := rest[0]; {
		case c == '\r' && len(rest) == 1 && !r.final:
			return nil, 0, false // an LF may follow
		case c == '\r' || c == '\n':
			r.at.pos += lineEnd(rest) - 1
			r.at.line++
		case c == '[' && !r.at.inArray, c == ']' && r.at.inArray:
			r.at.inArray = !r.at.inArray
		case c != ' ' && c != '\t' && c != ',':
			size, whole := valueLength(rest)
			if !whole && !r.final {
				return nil, 0, false
			}
			line = r.at.line
			r.at.pos, r.at.line = r.at.pos+size, line+countLineEnds(rest[:size])
			r.done = r.at
			return rest[:size], line, true
		}
		r.at.pos++
	}
	return nil, 0, false
}

// valueLength returns the length of the JSON value at the start of data, judging only by brackets and quotes. The
// length is at least 1. The result whole is false if data may end in the middle of the value.
func valueLength(data []byte) (size int, whole bool) {
	depth, quoted := 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			if quoted = !quoted; !quoted && depth == 0 {
				return i + 1, true
			}
		case quoted:
		case c == '{' || c == '[':
			depth++
		case depth > 0 && (c == '}' || c == ']'):
			if depth--; depth == 0 {
				return i + 1, true
			}
		case depth == 0 && i > 0 && (c == ']' || c == ',' || c <= ' '):
			return i, true
		}
	}
	return len(data), false
}

// appendValue appends a JSON value in compact form.
func appendValue(dst, text []byte, format string) ([]byte, error) {
	if format == JSONL {
		text = bytes.TrimPrefix(text, []byte(utf8Mark)) // concatenated files have several byte-order marks
		text = bytes.TrimSuffix(bytes.TrimRight(text, jsonSpace), []byte(","))
	}
	out, err := jsontext.AppendFormat(dst, text, jsontext.PreserveRawStrings(true))
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return dst, fmt.Errorf("it is not JSON at byte %d of the record: %w", syntax.ByteOffset+1, syntax.Err)
	}
	return out, err
}

// Members iterates over the members of JSON objects. The zero value is ready to use.
type Members struct {
	in      bytes.Buffer
	decoder jsontext.Decoder
	name    []byte
}

// ErrNoObject means that a value is not a JSON object.
var ErrNoObject = errors.New("it is not a JSON object")

// Each calls the function visit with each member of an object. The name is valid only during the call, and the value is
// a subslice of object.
func (m *Members) Each(object []byte, visit func(name []byte, value jsontext.Value) error) error {
	m.in = *bytes.NewBuffer(object)
	d := &m.decoder
	d.Reset(&m.in)
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return ErrNoObject
	}
	for d.PeekKind() != '}' {
		value, err := d.ReadValue()
		if err == nil {
			m.name, _ = jsontext.AppendUnquote(m.name[:0], value) // the decoder has checked it
			value, err = d.ReadValue()
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNoObject, err)
		}
		end := int(d.InputOffset())
		if err := visit(m.name, object[end-len(value):end]); err != nil {
			return err
		}
	}
	if _, err := d.ReadToken(); err != nil || len(bytes.TrimLeft(object[d.InputOffset():], jsonSpace)) > 0 {
		return ErrNoObject
	}
	return nil
}

// Keys builds record keys from fields of record values.
type Keys struct {
	names   []string
	values  [][]byte
	members Members
	key     []byte
}

// NewKeys returns a Keys that uses the named fields.
func NewKeys(names []string) *Keys { return &Keys{names: names, values: make([][]byte, len(names))} }

// Of returns the key for a value, as a JSON object that is valid until the next call. It returns nil if there are no
// key fields.
func (k *Keys) Of(value []byte) ([]byte, error) {
	if len(k.names) == 0 {
		return nil, nil
	}
	clear(k.values)
	err := k.members.Each(value, func(name []byte, value jsontext.Value) error {
		if i := slices.Index(k.names, string(name)); i >= 0 {
			k.values[i] = value
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	k.key = append(k.key[:0], '{')
	for i, name := range k.names {
		if k.values[i] == nil || string(k.values[i]) == "null" {
			return nil, fmt.Errorf("it has no value for the key %q", name)
		}
		k.key, _ = jsontext.AppendQuote(k.key, name) // it was found in valid JSON
		k.key = append(append(append(k.key, ':'), k.values[i]...), ',')
	}
	k.key[len(k.key)-1] = '}'
	return k.key, nil
}
