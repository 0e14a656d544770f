// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"
)

// jsonError reports which field does not match its Go type, and why.
type jsonError struct {
	err  error
	text []byte // the input; nil for an encoding error
}

func (e jsonError) Unwrap() error { return e.err }

func (e jsonError) Error() string {
	if len(e.text) == 0 && e.text != nil {
		return "no bytes, want JSON"
	}
	if len(e.text) > 5 && e.text[0] == 0 {
		return fmt.Sprintf("not JSON: it begins with the header of a schema registry, for schema %d", binary.BigEndian.Uint32(e.text[1:]))
	}
	if bad, ok := errors.AsType[*jsontext.SyntacticError](e.err); ok {
		return "not JSON: " + inField(bad.JSONPointer, plain(bad.Err)) + fmt.Sprintf(" at byte %d", bad.ByteOffset)
	}
	bad, ok := errors.AsType[*json.SemanticError](e.err)
	if !ok {
		return plain(e.err)
	}
	if errors.Is(bad.Err, json.ErrUnknownName) {
		return fmt.Sprintf("the type has no field %q", path(bad.JSONPointer))
	}
	return inField(bad.JSONPointer, describeMismatch(bad))
}

// describeMismatch explains why a JSON value does not fit its Go type.
func describeMismatch(e *json.SemanticError) string {
	value := string(e.JSONValue)
	if len(value) > 100 {
		value = ""
	}
	switch {
	case e.Err != nil && value != "":
		return value + ": " + plain(e.Err)
	case e.Err != nil:
		return plain(e.Err)
	case e.JSONKind == 0:
		return fmt.Sprintf("a %v cannot be represented in JSON", e.GoType)
	case value == "":
		value = "a JSON " + kindNames[e.JSONKind]
	}
	return fmt.Sprintf("%s, want %v", value, e.GoType)
}

var kindNames = map[jsontext.Kind]string{
	'n': "null", 't': "boolean", 'f': "boolean", '"': "string", '0': "number", '{': "object", '}': "object", '[': "array", ']': "array",
}

func inField(at jsontext.Pointer, what string) string {
	if at == "" {
		return what
	}
	return fmt.Sprintf("field %q: %s", path(at), what)
}

// path writes /items/0/price as items.0.price.
func path(at jsontext.Pointer) string {
	var tokens []string
	for t := range at.Tokens() {
		tokens = append(tokens, t)
	}
	return strings.Join(tokens, ".")
}

func plain(err error) string {
	text := strings.TrimPrefix(err.Error(), "jsontext: ")
	return strings.TrimPrefix(text, "json: ")
}
