// SPDX-License-Identifier: Apache-2.0

// Package quickpack is a fast path for MessagePack. It encodes and decodes with a plan that is built once per type. The
// general library (vmihailenco/msgpack) looks up types and field names for every value, and passes each byte through an
// interface.
//
// The general library defines the format, and a plan produces the same bytes. A plan handles structs, slices, arrays,
// maps, pointers, times, UUIDs and the basic kinds, and delegates all other types to the library. It decodes a struct
// only if the input has no unknown fields and has the known ones in order. It returns no errors: after a failure, the
// caller falls back to the library.
package quickpack

import (
	"bytes"
	"reflect"
	"sync"
	"time"

	"github.com/google/uuid"
)

// Rules describe how the general library is configured for one type.
type Rules struct {
	Arrays bool // structs are arrays of their fields, without names
	Sorted bool // struct fields and map entries are sorted by their encoded keys

	Own        func(reflect.Type) bool                           // reports whether a type has methods to write or read itself
	Registered func(reflect.Type) bool                           // reports whether the program has given the library functions for a type
	Append     func(dst []byte, v reflect.Value) ([]byte, error) // appends a value with the library
	Read       func(src []byte, v reflect.Value) ([]byte, error) // reads with the library; returns the rest of src

	plans map[reflect.Type]*Plan
}

// A Plan writes and reads one type. It is safe for concurrent use.
type Plan struct {
	mode    mode
	rules   *Rules
	elem    *Plan     // for a pointer, a slice, an array or a map
	key     *Plan     // for a map
	scratch sync.Pool // for a map: *mapScratch
	fields  []field   // for a struct
	head    []byte    // encoded header of a struct with no field omitted
	omits   bool      // a field has omitempty
}

type mode uint8

const (
	byLibrary mode = iota
	asBool
	asInt
	asUint
	asFloat32
	asFloat64
	asString
	asBytes
	asTime
	asByteArray
	asPointer
	asSlice
	asArray
	asMap
	asStruct
)

// ofType has the types whose encoding does not follow from their kind.
var ofType = map[reflect.Type]mode{
	reflect.TypeFor[[]byte](): asBytes, reflect.TypeFor[time.Time](): asTime, reflect.TypeFor[uuid.UUID](): asByteArray,
}

var ofKind = map[reflect.Kind]mode{
	reflect.Bool: asBool, reflect.Float32: asFloat32, reflect.Float64: asFloat64, reflect.String: asString,
	reflect.Int: asInt, reflect.Int8: asInt, reflect.Int16: asInt, reflect.Int32: asInt, reflect.Int64: asInt,
	reflect.Uint: asUint, reflect.Uint8: asUint, reflect.Uint16: asUint, reflect.Uint32: asUint, reflect.Uint64: asUint,
}

// For returns the plan of a non-recursive type, or nil if the library would do all the work.
func For(t reflect.Type, r *Rules) *Plan {
	r.plans = map[reflect.Type]*Plan{}
	if p := r.plan(t); p.mode != byLibrary {
		return p
	}
	return nil
}

func (r *Rules) plan(t reflect.Type) *Plan {
	if p := r.plans[t]; p != nil {
		return p
	}
	p := &Plan{mode: ofType[t], rules: r}
	r.plans[t] = p
	switch kind := t.Kind(); {
	case p.mode != byLibrary || r.Own(t):
	case kind == reflect.Struct:
		p.planStruct(t)
	case kind == reflect.Pointer && t.Name() == "":
		p.planAround(t.Elem(), asPointer)
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		p.planAround(t.Elem(), asSlice)
	case kind == reflect.Array && t.Elem().Kind() != reflect.Uint8:
		p.planAround(t.Elem(), asArray)
	case kind == reflect.Array && t.Len() > 0 && t.Elem() == reflect.TypeFor[byte]():
		p.mode = asByteArray
	case kind == reflect.Map:
		p.planMap(t)
	default:
		p.mode = ofKind[kind]
	}
	if p.mode != byLibrary && (!p.agrees(reflect.New(t).Elem()) || r.Registered(t) || r.Registered(reflect.PointerTo(t))) {
		p.mode = byLibrary
	}
	return p
}

func (p *Plan) planAround(elem reflect.Type, w mode) {
	if p.elem = p.rules.plan(elem); p.elem.mode != byLibrary {
		p.mode = w
	}
}

// agrees reports whether the library and p encode a zero value to the same bytes. They differ if the type is registered
// as an extension.
func (p *Plan) agrees(zero reflect.Value) (same bool) {
	defer func() { same = recover() == nil && same }() // a field's methods may panic on a zero value
	want, err := p.rules.Append(nil, zero)
	got, ok := p.Append(nil, zero)
	return err == nil && ok && bytes.Equal(got, want)
}
