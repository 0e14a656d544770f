// SPDX-License-Identifier: Apache-2.0

// Package quickjson writes and reads JSON with goccy/go-json, which takes less than half the time of the standard
// library.
//
// It is only a fast path: the standard library defines the result. The package accepts only types for which tests show
// that both libraries agree. It returns no errors: after a failure, the caller uses the standard library.
package quickjson

import (
	"bytes"
	stdv1 "encoding/json"
	stdtext "encoding/json/jsontext"
	std "encoding/json/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	jsonv1 "github.com/goccy/go-json"
	"github.com/goccy/go-json/jsontext"
	"github.com/goccy/go-json/v2"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// Writing holds the options with which package serde encodes through the standard library. They match encoding/json,
// except for the differences listed at serde.JSON.
var Writing = std.JoinOptions(stdv1.DefaultOptionsV1(),
	std.Deterministic(true), stdv1.ReportErrorsWithLegacySemantics(false), stdtext.AllowInvalidUTF8(false),
	stdtext.EscapeForHTML(false), stdtext.EscapeForJS(false))

// The same options as those of package serde, in the types of goccy/go-json.
var (
	writing = json.JoinOptions(jsonv1.DefaultOptionsV1(),
		json.Deterministic(true), jsonv1.ReportErrorsWithLegacySemantics(false), jsontext.AllowInvalidUTF8(false),
		jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))
	reading = json.JoinOptions(jsonv1.DefaultOptionsV1(),
		jsonv1.ReportErrorsWithLegacySemantics(false), jsontext.AllowInvalidUTF8(false), jsonv1.UnmarshalArrayFromAnyLength(false))
)

// A Codec encodes and decodes the values of one type. It is safe for concurrent use. The methods of a nil Codec return
// false.
type Codec struct {
	writing, reading json.Options
	// exact holds options that accept only JSON in which every member name matches a field, including case. Decoding
	// with them takes a third less time.
	exact   json.Options
	inexact atomic.Bool // decoding with exact has failed once, and is likely to fail for later records
}

// For returns the codec of t, or nil if the libraries may differ on t.
func For(t reflect.Type, onlyKnownFields bool) *Codec {
	seen := map[reflect.Type]bool{}
	if !supports(t, seen) {
		return nil
	}
	c := &Codec{writing: writing, reading: json.JoinOptions(reading, json.RejectUnknownMembers(onlyKnownFields))}
	if seen[anyType] { // only if needed: custom functions cost a type lookup per call
		c.writing, c.reading = json.JoinOptions(c.writing, json.WithMarshalers(anyWriters)), json.JoinOptions(c.reading, json.WithUnmarshalers(anyReaders))
	}
	c.exact = json.JoinOptions(c.reading, json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(false))
	return c
}

// Write encodes *p. After a failure, out may hold partial output.
func (c *Codec) Write(out *bytes.Buffer, p any) (ok bool) {
	return c != nil && json.MarshalWrite(out, p, c.writing) == nil
}

// Read decodes text into the zero value that p points to. After a failure, *p may be partially set.
func (c *Codec) Read(text []byte, p any) (ok bool) {
	switch {
	case c == nil:
		return false
	case c.inexact.Load():
		return json.Unmarshal(text, p, c.reading) == nil
	case json.Unmarshal(text, p, c.exact) == nil:
		return true
	}
	reflect.ValueOf(p).Elem().SetZero()
	if ok = json.Unmarshal(text, p, c.reading) == nil; ok {
		c.inexact.Store(true)
	}
	return ok
}

var (
	// streaming lists the interfaces that take an encoder or a decoder. Each library calls only its own interfaces, so
	// the results would differ for a type that implements one.
	streaming = []reflect.Type{
		reflect.TypeFor[std.MarshalerTo](), reflect.TypeFor[std.UnmarshalerFrom](),
		reflect.TypeFor[json.MarshalerTo](), reflect.TypeFor[json.UnmarshalerFrom](),
	}
	anyType  = reflect.TypeFor[any]()
	usualTag = regexp.MustCompile(`^[\pL\d_.@$-]*(,omitempty|,omitzero|,string)*$`)
)

func supports(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return true
	}
	seen[t] = true
	if t == anyType || t == reflect.TypeFor[stdtext.Value]() {
		return true
	}
	if nullable.IsOpt(t) { // goccy/go-json calls its methods without options, which is safe only for scalars
		held := nullable.Present(t)
		return held == reflect.TypeFor[time.Time]() || (held.Kind() <= reflect.Float64 || held.Kind() == reflect.String) && supports(held, seen)
	}
	if t == reflect.TypeFor[stdv1.Number]() || slices.ContainsFunc(streaming, reflect.PointerTo(t).Implements) {
		return false
	}
	switch t.Kind() {
	case reflect.Interface: // only the empty interface is handled, in any.go
		return false
	case reflect.Map:
		return t.Key() != anyType && supports(t.Key(), seen) && supports(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return supports(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			tag := f.Tag.Get("json")
			written := tag != "-" && (f.IsExported() || f.Anonymous)
			if !usualTag.MatchString(tag) || strings.Contains(tag, ",string") && hasParts(f.Type) || written && !supports(f.Type, seen) {
				return false
			}
		}
	}
	return true
}

// hasParts reports whether t is, or points to, a map, a slice or an interface.
func hasParts(t reflect.Type) bool {
	for t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}
	return slices.Contains([]reflect.Kind{reflect.Map, reflect.Slice, reflect.Interface, reflect.Pointer}, t.Kind())
}
