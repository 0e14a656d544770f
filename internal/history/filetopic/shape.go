// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// A kind is what a Go type expects in JSON.
type kind int

const (
	kindAny kind = iota
	kindText
	kindNumber
	kindBool
	kindTime
	kindCustom // the type parses itself
	kindList
	kindObject
)

// A shape describes the JSON of a Go type, as far as the cells of a row need it.
type shape struct {
	kind   kind
	of     reflect.Type
	fields []field // of a struct
	others *shape  // of the members that are no field; nil: the type ignores them
}

// A field is a field of a struct, by its name in JSON.
type field struct {
	name     string
	shape    shape
	optional bool
}

// shapeOf returns the shape of a key or a value, with its fields.
func shapeOf(t reflect.Type) shape {
	s := cellShape(t)
	switch t = s.of; {
	case s.kind == kindAny:
		s.others = &shape{}
	case s.kind == kindObject && t.Kind() == reflect.Map:
		s.others = new(cellShape(t.Elem()))
	case s.kind == kindObject:
		s.fields = fieldsOf(t)
		if implements[proto.Message](t) { // its oneof fields have other names
			s.others = &shape{}
		}
	case s.kind == kindCustom && t.Kind() == reflect.Struct:
		if zero, err := json.Marshal(reflect.New(t).Interface()); err == nil && zero[0] == '{' {
			s.kind, s.others = kindObject, &shape{}
		}
	}
	return s
}

// flat reports whether the members of a value are the columns of its row.
func (s shape) flat() bool { return s.kind == kindObject || s.kind == kindAny }

// untyped reports whether the type says nothing about its columns.
func (s shape) untyped() bool { return s.fields == nil && s.others != nil && s.others.kind == kindAny }

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// present returns the type behind pointers and opt.V.
func present(t reflect.Type) reflect.Type {
	switch {
	case nullable.IsOpt(t):
		return present(nullable.Present(t))
	case t.Kind() == reflect.Pointer:
		return present(t.Elem())
	}
	return t
}

// cellShape returns the shape of a type without its fields.
func cellShape(t reflect.Type) shape {
	s := shape{of: present(t)}
	switch t = s.of; {
	case t == reflect.TypeFor[time.Time]():
		s.kind = kindTime
	case implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t):
		s.kind = kindCustom
	case t.Kind() == reflect.String, t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		s.kind = kindText
	case t.Kind() == reflect.Bool:
		s.kind = kindBool
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		s.kind = kindList
	case t.Kind() == reflect.Struct, t.Kind() == reflect.Map:
		s.kind = kindObject
	case t.Kind() != reflect.Interface:
		s.kind = kindNumber
	}
	return s
}

// fieldsOf returns the fields of a struct, including those that embedded structs promote.
func fieldsOf(t reflect.Type) (fields []field) {
	var named [][]int // the embedded structs that are fields themselves
	for _, f := range reflect.VisibleFields(t) {
		tag := strings.Split(f.Tag.Get("json"), ",")
		within := slices.ContainsFunc(named, func(outer []int) bool { return len(outer) < len(f.Index) && slices.Equal(outer, f.Index[:len(outer)]) })
		if within || f.Anonymous && tag[0] == "" && present(f.Type).Kind() == reflect.Struct {
			continue
		}
		if named = append(named, f.Index); !f.IsExported() || f.Tag.Get("json") == "-" {
			continue
		}
		found := field{name: f.Name, shape: cellShape(f.Type)}
		if tag[0] != "" {
			found.name = tag[0]
		}
		if slices.Contains(tag[1:], "string") {
			found.shape.kind = kindText
		}
		found.optional = f.Type != found.shape.of || slices.Contains(tag[1:], "omitempty") || slices.Contains(tag[1:], "omitzero") ||
			slices.Contains([]reflect.Kind{reflect.Slice, reflect.Map, reflect.Interface}, f.Type.Kind())
		fields = append(fields, found)
	}
	return fields
}

// fieldFor returns the index of the field that a column fills, or -1. It also reports whether the names are equal.
func (s shape) fieldFor(column string) (index int, exact bool) {
	if i := slices.IndexFunc(s.fields, func(f field) bool { return f.name == column }); i >= 0 {
		return i, true
	}
	return slices.IndexFunc(s.fields, func(f field) bool { return sameName(f.name, column) }), false
}

var withoutGaps = strings.NewReplacer(" ", "", "\u00a0", "", "_", "", "-", "")

// sameName reports whether two names differ only in letter case and in the gaps between their words.
func sameName(a, b string) bool {
	return strings.EqualFold(withoutGaps.Replace(a), withoutGaps.Replace(b))
}
