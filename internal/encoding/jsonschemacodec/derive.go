// SPDX-License-Identifier: Apache-2.0

package jsonschemacodec

import (
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

type object = map[string]any

// derive returns a schema of draft 7 that all values of t fit.
func derive(t reflect.Type, title string) (*schemaclient.Doc, error) {
	s := enclosing{}.schema(t, "#")
	s["$schema"], s["title"] = "http://json-schema.org/draft-07/schema#", title
	text, err := json.Marshal(s, json.Deterministic(true))
	return &schemaclient.Doc{Type: sr.TypeJSON, Text: string(text)}, err
}

// enclosing maps each type whose schema is being derived to that schema's JSON pointer, so that a recursive type can
// refer to itself.
type enclosing map[reflect.Type]string

func (e enclosing) schema(t reflect.Type, at string) object {
	if pointer, ok := e[t]; ok {
		return object{"$ref": pointer}
	}
	e[t] = at
	defer delete(e, t)
	if inner := nullable.Present(t); inner != t {
		return orNull(e.schema(inner, at))
	}
	if s := leaf(t); s != nil {
		return s
	}
	switch t.Kind() {
	case reflect.Struct:
		return e.structure(t, at)
	case reflect.Map:
		return orNull(object{"type": "object", "additionalProperties": e.schema(t.Elem(), at+"/additionalProperties")})
	case reflect.Slice, reflect.Array:
		return orNull(object{"type": "array", "items": e.schema(t.Elem(), at+"/items")})
	}
	return object{}
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

func (e enclosing) structure(t reflect.Type, at string) object {
	properties, open := object{}, false
	for _, f := range schemaclient.Fields(t, "json") {
		switch {
		case slices.Contains(f.Options, "embed"):
			open = true
		case slices.ContainsFunc(f.Options, func(o string) bool { return o == "string" || strings.HasPrefix(o, "format:") }):
			properties[f.Name] = object{}
		default:
			properties[f.Name] = e.schema(f.Type, at+"/properties/"+url.PathEscape(pointerEscapes.Replace(f.Name)))
		}
	}
	return object{"type": "object", "properties": properties, "additionalProperties": open}
}

// leaf returns the schema of a scalar type or a type that marshals itself, or nil for other types.
func leaf(t reflect.Type) object {
	switch zero := reflect.Zero(t); {
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case implements[json.Marshaler](t) && t != numberType || implements[json.MarshalerTo](t) && t != numberType:
		return object{}
	case implements[encoding.TextMarshaler](t) || implements[encoding.TextAppender](t):
		return object{"type": "string"}
	case zero.CanFloat() || t == numberType:
		return object{"type": "number"}
	case zero.CanInt() || zero.CanUint():
		return object{"type": "integer"}
	case t.Kind() == reflect.Bool:
		return object{"type": "boolean"}
	case t.Kind() == reflect.String:
		return object{"type": "string"}
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return orNull(object{"type": "string"})
	}
	return nil
}

var numberType = reflect.TypeFor[jsonv1.Number]()

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func orNull(s object) object {
	if s["$ref"] != nil {
		return object{"anyOf": []object{{"type": "null"}, s}}
	}
	if one, ok := s["type"].(string); ok {
		s["type"] = []string{"null", one}
	}
	return s
}
