// SPDX-License-Identifier: Apache-2.0

// Package quickjson writes and reads JSON with goccy/go-json, which takes less than half the time of the standard library.
//
// The standard library defines the result. So this package takes only types for which both are tested to agree, and it
// has no errors of its own: after a failure, the caller asks the standard library.
package quickjson

import (
	"bytes"
	stdv1 "encoding/json"
	stdtext "encoding/json/jsontext"
	std "encoding/json/v2"
	"reflect"
	"regexp"
	"slices"

	jsonv1 "github.com/goccy/go-json"
	"github.com/goccy/go-json/jsontext"
	"github.com/goccy/go-json/v2"
)

// The options are those of package serde, in this library's types.
var (
	writing = json.JoinOptions(jsonv1.DefaultOptionsV1(),
		json.Deterministic(true), jsonv1.ReportErrorsWithLegacySemantics(false), jsontext.AllowInvalidUTF8(false),
		jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))
	reading = json.JoinOptions(jsonv1.DefaultOptionsV1(),
		jsonv1.ReportErrorsWithLegacySemantics(false), jsontext.AllowInvalidUTF8(false), jsonv1.UnmarshalArrayFromAnyLength(false))
	readingKnown = json.JoinOptions(reading, json.RejectUnknownMembers(true))
)

// Write writes what v points to. After a failure, out may have a part of it.
func Write(out *bytes.Buffer, v any) (ok bool) { return json.MarshalWrite(out, v, writing) == nil }

// Read reads text into what v points to. After a failure, that may have a part of it.
func Read(text []byte, v any, onlyKnownFields bool) (ok bool) {
	if onlyKnownFields {
		return json.Unmarshal(text, v, readingKnown) == nil
	}
	return json.Unmarshal(text, v, reading) == nil
}

// Takes reports whether values of t may be given to Write and Read.
func Takes(t reflect.Type) bool { return takes(t, map[reflect.Type]bool{}) }

var (
	// Each library calls only those of these methods that take its own encoder and decoder.
	streaming = []reflect.Type{
		reflect.TypeFor[std.MarshalerTo](), reflect.TypeFor[std.UnmarshalerFrom](),
		reflect.TypeFor[json.MarshalerTo](), reflect.TypeFor[json.UnmarshalerFrom](),
	}
	special  = []reflect.Type{reflect.TypeFor[stdtext.Value](), reflect.TypeFor[stdv1.Number]()}
	usualTag = regexp.MustCompile(`^[\pL\d_.@$-]*(,omitempty|,omitzero|,string)*$`)
)

func takes(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return true
	}
	seen[t] = true
	if slices.Contains(special, t) || slices.ContainsFunc(streaming, reflect.PointerTo(t).Implements) {
		return false
	}
	switch t.Kind() {
	case reflect.Interface: // it may hold any type
		return false
	case reflect.Map:
		return takes(t.Key(), seen) && takes(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return takes(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			tag := f.Tag.Get("json")
			written := tag != "-" && (f.IsExported() || f.Anonymous)
			if !usualTag.MatchString(tag) || written && !takes(f.Type, seen) {
				return false
			}
		}
	}
	return true
}
