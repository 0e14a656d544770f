// SPDX-License-Identifier: Apache-2.0

// Package jsonfields describes the JSON in which the HTTP API shows a Go type: its type and its top-level fields. It
// follows encoding/json, and protojson for messages, as serdecore.Text does.
package jsonfields

import (
	"cmp"
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// A Type is a kind of JSON value. A value of any Type may also be null, and numbers and booleans may be in quotes.
type Type string

// The types.
const (
	String   Type = "string"
	Integer  Type = "integer"  // fits an int64
	Unsigned Type = "unsigned" // fits a uint64
	Number   Type = "number"
	Boolean  Type = "boolean"
	Time     Type = "time" // a string in the format of RFC 3339
	JSON     Type = "json" // any value
)

// A Field is a member of a JSON object.
type Field struct {
	Name string `json:"name"`
	Type Type   `json:"type"`
	// Default is the field's value if the object omits it. Default: null.
	Default jsontext.Value `json:"default,omitzero"`
}

// TypeOf returns the type of the values of t.
func TypeOf(t reflect.Type) Type {
	t = bare(t)
	switch zero := reflect.Zero(t); {
	case t == reflect.TypeFor[time.Time]():
		return Time
	case marshalsJSON(t), t.PkgPath() == "encoding/json": // a json.Number is a string only in Go
		return JSON
	case marshalsText(t), t.Kind() == reflect.String, t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return String
	case zero.CanUint() && t.Size() == 8:
		return Unsigned
	case zero.CanInt(), zero.CanUint():
		return Integer
	case zero.CanFloat():
		return Number
	case t.Kind() == reflect.Bool:
		return Boolean
	}
	return JSON
}

// bare returns the type within pointers and opt.V. It gives up on a pointer type that points to itself.
func bare(t reflect.Type) reflect.Type {
	for range 8 {
		t = nullable.Present(t)
	}
	return t
}

// Marshals reports whether t has its own method to write JSON or text.
func Marshals(t reflect.Type) bool { return marshalsJSON(t) || marshalsText(t) }

func marshalsJSON(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Marshaler]()) || p.Implements(reflect.TypeFor[json.MarshalerTo]())
}

func marshalsText(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextAppender]())
}

// RoundTrips reports whether a key of type t is certain to be the same after it is written as JSON and read again.
func RoundTrips(t reflect.Type) bool {
	if nullable.IsOpt(t) {
		t = nullable.Present(t)
	}
	switch {
	case t == reflect.TypeFor[uuid.UUID]():
		return true
	case Marshals(t):
		return false
	case t.Kind() == reflect.Array:
		return RoundTrips(t.Elem())
	case t.Kind() == reflect.Struct:
		return len(Of(t)) == t.NumField() && !slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool {
			return f.Anonymous || !RoundTrips(f.Type)
		})
	}
	return t.Kind() != reflect.Pointer && TypeOf(t) != JSON && TypeOf(t) != Number
}

// Of returns the fields of t in the order of their declaration, or nil if t is not a struct or has its own marshaler.
func Of(t reflect.Type) []Field {
	if m := messageOf(t); m != nil {
		return ofMessage(m)
	}
	var fields []Field
	for _, m := range Members(bare(t)) {
		fields = append(fields, m.Field)
	}
	return fields
}

// A Member is a field with its place in a struct.
type Member struct {
	Field
	Index []int // see [reflect.Value.FieldByIndex]
}

// Members is like [Of], for a struct itself.
func Members(t reflect.Type) (members []Member) {
	if t.Kind() != reflect.Struct || Marshals(t) {
		return nil
	}
	all := candidatesOf([]reflect.Type{t}, nil, false)
	for i, c := range all {
		hidden := false
		for j, other := range all {
			hidden = hidden || i != j && other.Name == c.Name && other.rank <= c.rank
		}
		if !hidden {
			members = append(members, c.Member)
		}
	}
	return members
}

// A candidate is a field that another one with the same name may hide. Only a lower rank than all others wins.
type candidate struct {
	Member
	rank int
}

// candidatesOf returns the fields of the last struct in a path of embedded structs. optional says that one of them is
// embedded by a pointer, so that an omitted field need not be zero.
func candidatesOf(path []reflect.Type, index []int, optional bool) (all []candidate) {
	for f := range path[len(path)-1].Fields() {
		name, rest, _ := strings.Cut(f.Tag.Get("json"), ",")
		options := strings.Split(rest, ",")
		inner, pointer := f.Type, f.Type.Kind() == reflect.Pointer
		if pointer {
			inner = inner.Elem()
		}
		switch embedded := f.Anonymous && name == "" || slices.Contains(options, "embed"); {
		case f.Tag.Get("json") == "-":
		case embedded && inner.Kind() == reflect.Struct:
			if !slices.Contains(path, inner) {
				all = append(all, candidatesOf(append(path, inner), slices.Concat(index, f.Index), optional || pointer)...)
			}
		case slices.Contains(options, "embed"): // a map, whose keys are unknown
		case f.IsExported() || f.Anonymous && inner.Kind() == reflect.Struct:
			c := candidate{Member{Field{Name: cmp.Or(name, f.Name), Type: TypeOf(f.Type)}, slices.Concat(index, f.Index)}, 2 * len(path)}
			if name != "" {
				c.rank--
			}
			switch {
			case strings.Contains(rest, "format:"), c.Type == String && slices.Contains(options, "string"):
				c.Type = JSON
			case !optional && (slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero")):
				c.Default = zeroOf(f.Type)
			}
			all = append(all, c)
		}
	}
	return all
}

// zeroOf returns the JSON of the zero value of a string, number or boolean. It returns nil for other types.
func zeroOf(t reflect.Type) jsontext.Value {
	if t != bare(t) || t.Kind() == reflect.Slice || marshalsText(t) {
		return nil
	}
	return TypeOf(t).zero()
}

func (t Type) zero() jsontext.Value {
	switch t {
	case String:
		return jsontext.Value(`""`)
	case Integer, Unsigned, Number:
		return jsontext.Value("0")
	case Boolean:
		return jsontext.Value("false")
	default:
		return nil
	}
}
