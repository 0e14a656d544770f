// SPDX-License-Identifier: Apache-2.0

// Package quickpack writes and reads MessagePack by a plan that is made once per type. The general library looks up each
// type and each field's name for every value, and takes each byte through an interface.
//
// That library defines the bytes. A plan writes the same, and leaves to it all parts but structs, slices, arrays, maps,
// pointers, times, UUIDs and the basic kinds. It reads only structs with its own fields or some of them, in their order. It
// has no errors of its own: after a failure, the caller asks the library.
package quickpack

import (
	"bytes"
	"reflect"
	"sync"
	"time"

	"github.com/google/uuid"
)

// Rules describe the general library, as it is set up for one type.
type Rules struct {
	Arrays bool // structs are arrays of their fields, without names
	Sorted bool // fields and the entries of maps are in the order of their encoded names

	Own        func(reflect.Type) bool                           // reports whether a type has methods to write or read itself
	Registered func(reflect.Type) bool                           // reports whether the program has given the library functions for a type
	Append     func(dst []byte, v reflect.Value) ([]byte, error) // appends a value
	Read       func(src []byte, v reflect.Value) ([]byte, error) // reads the value at the start of src, and returns the rest

	plans map[reflect.Type]*Plan
}

// A Plan writes and reads one type. It is safe for concurrent use.
type Plan struct {
	way    way
	rules  *Rules
	elem   *Plan     // of a pointer, a slice, an array or a map
	key    *Plan     // of a map
	rooms  sync.Pool // of a map: *mapRoom
	fields []field   // of a struct
	head   []byte    // of a struct with all its fields
	omits  bool      // one of fields may be left out
}

type way uint8

const (
	byLibrary way = iota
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
var ofType = map[reflect.Type]way{
	reflect.TypeFor[[]byte](): asBytes, reflect.TypeFor[time.Time](): asTime, reflect.TypeFor[uuid.UUID](): asByteArray,
}

var ofKind = map[reflect.Kind]way{
	reflect.Bool: asBool, reflect.Float32: asFloat32, reflect.Float64: asFloat64, reflect.String: asString,
	reflect.Int: asInt, reflect.Int8: asInt, reflect.Int16: asInt, reflect.Int32: asInt, reflect.Int64: asInt,
	reflect.Uint: asUint, reflect.Uint8: asUint, reflect.Uint16: asUint, reflect.Uint32: asUint, reflect.Uint64: asUint,
}

// For returns the plan of a type that does not contain itself, or nil if the library would do all the work.
func For(t reflect.Type, r *Rules) *Plan {
	r.plans = map[reflect.Type]*Plan{}
	if p := r.plan(t); p.way != byLibrary {
		return p
	}
	return nil
}

func (r *Rules) plan(t reflect.Type) *Plan {
	if p := r.plans[t]; p != nil {
		return p
	}
	p := &Plan{way: ofType[t], rules: r}
	r.plans[t] = p
	switch kind := t.Kind(); {
	case p.way != byLibrary || r.Own(t):
	case kind == reflect.Struct:
		p.planStruct(t)
	case kind == reflect.Pointer && t.Name() == "":
		p.planAround(t.Elem(), asPointer)
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		p.planAround(t.Elem(), asSlice)
	case kind == reflect.Array && t.Elem().Kind() != reflect.Uint8:
		p.planAround(t.Elem(), asArray)
	case kind == reflect.Array && t.Len() > 0 && t.Elem() == reflect.TypeFor[byte]():
		p.way = asByteArray
	case kind == reflect.Map:
		p.planMap(t)
	default:
		p.way = ofKind[kind]
	}
	if p.way != byLibrary && (!p.agrees(reflect.New(t).Elem()) || r.Registered(t) || r.Registered(reflect.PointerTo(t))) {
		p.way = byLibrary
	}
	return p
}

func (p *Plan) planAround(elem reflect.Type, w way) {
	if p.elem = p.rules.plan(elem); p.elem.way != byLibrary {
		p.way = w
	}
}

// agrees reports whether the library writes a zero value as p does. It does not if the type is registered as an extension.
func (p *Plan) agrees(zero reflect.Value) (same bool) {
	defer func() { same = recover() == nil && same }() // a field's methods need not work on a zero value
	want, err := p.rules.Append(nil, zero)
	got, ok := p.Append(nil, zero)
	return err == nil && ok && bytes.Equal(got, want)
}
