// SPDX-License-Identifier: Apache-2.0

// Package quickpack writes and reads MessagePack by a plan that is made once per type. The general library looks up each
// type and each field's name for every value, and takes each byte through an interface.
//
// That library defines the bytes. A plan writes the same, and leaves to it all parts but structs, slices, pointers and the
// basic types. It reads only structs with exactly its own fields, in their order. It has no errors of its own: after a
// failure, the caller asks the library.
package quickpack

import (
	"bytes"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// Rules describe the general library, as it is set up for one type.
type Rules struct {
	Arrays bool // structs are arrays of their fields, without names
	Sorted bool // fields are in the order of their encoded names

	Own    func(reflect.Type) bool                           // reports whether a type has methods to write or read itself
	Append func(dst []byte, v reflect.Value) ([]byte, error) // appends a value
	Read   func(src []byte, v reflect.Value) ([]byte, error) // reads the value at the start of src, and returns the rest

	plans map[reflect.Type]*Plan
}

// A Plan writes and reads one type. It is safe for concurrent use.
type Plan struct {
	way    way
	rules  *Rules
	elem   *Plan   // of a pointer or a slice
	head   []byte  // of a struct
	fields []field // of a struct
}

type field struct {
	name  []byte // encoded; empty in an array
	index int
	plan  *Plan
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
	asPointer
	asSlice
	asStruct
)

var basic = map[reflect.Type]way{
	reflect.TypeFor[bool](): asBool, reflect.TypeFor[float32](): asFloat32, reflect.TypeFor[float64](): asFloat64,
	reflect.TypeFor[string](): asString, reflect.TypeFor[[]byte](): asBytes, reflect.TypeFor[time.Time](): asTime,
	reflect.TypeFor[int](): asInt, reflect.TypeFor[int8](): asInt, reflect.TypeFor[int16](): asInt,
	reflect.TypeFor[int32](): asInt, reflect.TypeFor[int64](): asInt, reflect.TypeFor[time.Duration](): asInt,
	reflect.TypeFor[uint](): asUint, reflect.TypeFor[uint8](): asUint, reflect.TypeFor[uint16](): asUint,
	reflect.TypeFor[uint32](): asUint, reflect.TypeFor[uint64](): asUint,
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
	p := &Plan{way: basic[t], rules: r}
	r.plans[t] = p
	switch kind := t.Kind(); {
	case p.way != byLibrary || r.Own(t):
	case kind == reflect.Struct:
		p.planStruct(t)
	case t.Name() != "": // a program may have registered functions for it
	case kind == reflect.Pointer:
		p.planAround(t.Elem(), asPointer)
	case kind == reflect.Slice:
		p.planAround(t.Elem(), asSlice)
	}
	if p.way != byLibrary && !p.agrees(reflect.New(t).Elem()) {
		p.way = byLibrary
	}
	return p
}

func (p *Plan) planAround(elem reflect.Type, w way) {
	if p.elem = p.rules.plan(elem); p.elem.way != byLibrary {
		p.way = w
	}
}

var onlyName = regexp.MustCompile(`^[\w-]*$`)

func (p *Plan) planStruct(t reflect.Type) {
	for f := range t.Fields() {
		name := f.Tag.Get("msgpack")
		switch {
		case f.Anonymous || !onlyName.MatchString(name):
			return
		case name == "-" || !f.IsExported():
			continue
		case name == "":
			name = f.Name
		}
		one := field{index: f.Index[0], plan: p.rules.plan(f.Type)}
		if !p.rules.Arrays {
			one.name = msgp.AppendString(nil, name)
		}
		p.fields = append(p.fields, one)
	}
	if p.rules.Sorted {
		slices.SortStableFunc(p.fields, func(a, b field) int { return bytes.Compare(a.name, b.name) })
	}
	p.way, p.head = asStruct, msgp.AppendMapHeader(nil, uint32(len(p.fields)))
	if p.rules.Arrays {
		p.head = msgp.AppendArrayHeader(nil, uint32(len(p.fields)))
	}
}

// agrees reports whether the library writes a zero value as p does. It does not if the type is registered as an extension.
func (p *Plan) agrees(zero reflect.Value) (same bool) {
	defer func() { same = recover() == nil && same }() // a field's methods need not work on a zero value
	want, err := p.rules.Append(nil, zero)
	got, ok := p.Append(nil, zero)
	return err == nil && ok && bytes.Equal(got, want)
}
