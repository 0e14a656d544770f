// SPDX-License-Identifier: Apache-2.0

// Package deepcopy makes deep copies by reflection. Aggregations use it for the arguments of user functions, which may
// modify or retain them.
package deepcopy

import (
	"encoding"
	"reflect"
	"time"

	"google.golang.org/protobuf/proto"
)

// Of returns a function that copies an A so that the copy shares no mutable memory with the original. It returns nil if
// assignment already does that. If reflection cannot reach all mutable memory of an A, the function fallback makes the
// copy. Without a fallback, the unreachable memory stays shared.
func Of[A any](fallback func(A) A) func(A) A { return Parts[A](fallback) }

// Parts is [Of] for a value of type V that is added to an aggregate of type A. It copies only the parts of the value
// that an A can refer to. The other parts stay shared.
func Parts[V, A any](fallback func(A) A) func(V) V {
	var opaque func(any)
	if fallback != nil {
		opaque = func(p any) { *p.(*A) = fallback(*p.(*A)) }
	}
	detach := InPlace(reflect.TypeFor[V](), reflect.TypeFor[A](), opaque)
	if detach == nil {
		return nil
	}
	return func(v V) V {
		detach(&v)
		return v
	}
}

// InPlace is [Parts] without type parameters. The fallback and the returned function each take a pointer to a value,
// and replace the value by its copy.
func InPlace(t, aggregate reflect.Type, fallback func(p any)) func(p any) {
	var opaque copier
	if fallback != nil {
		opaque = func(v reflect.Value, _ int) { fallback(v.Addr().Interface()) }
	}
	detach := plan(t, aggregate, opaque)
	if detach == nil {
		return nil
	}
	return func(p any) { detach(reflect.ValueOf(p).Elem(), 0) }
}

// A copier replaces the memory that the settable value v refers to by copies. depth is the number of references that
// led to v.
type copier func(v reflect.Value, depth int)

// maxDepth is the depth at which a value is assumed to contain a cycle.
const maxDepth = 100_000

// plan returns the copier for the parts of t that an aggregate can refer to, or nil if there are none.
func plan(t, aggregate reflect.Type, fallback copier) copier {
	p := planner{aggregate: aggregate, wanted: map[reference]bool{}, copiers: map[reflect.Type]*copier{}}
	complete := true
	walk(aggregate, map[reflect.Type]bool{}, func(t reflect.Type) {
		if r, ok := referenceOf(t); ok {
			p.wanted[r] = true
		}
		complete = complete && (!hidesMemory(t) || marshaled(t) != nil)
	})
	if !complete && fallback != nil {
		p.copiers[aggregate] = &fallback
	}
	return p.copier(t)
}

// A reference identifies a type that refers to mutable memory. It ignores the type's name, because a conversion to
// another named type shares the memory.
type reference struct {
	kind reflect.Kind
	to   reflect.Type
}

func referenceOf(t reflect.Type) (reference, bool) {
	switch k := t.Kind(); {
	case k == reflect.Pointer || k == reflect.Slice || k == reflect.Map:
		return reference{k, t.Elem()}, true
	case k == reflect.Interface || hidesMemory(t):
		return reference{k, t}, true
	}
	return reference{}, false
}

// walk visits t and the types in it that reflection can set.
func walk(t reflect.Type, seen map[reflect.Type]bool, visit func(reflect.Type)) {
	if seen[t] || immutable(t) {
		return
	}
	seen[t] = true
	visit(t)
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Array:
		walk(t.Elem(), seen, visit)
	case reflect.Struct:
		for f := range t.Fields() {
			if settable(f) {
				walk(f.Type, seen, visit)
			}
		}
	}
}

// immutable reports whether a value of type t cannot be modified through a shallow copy. That includes the result types
// of package agg, which have no mutating methods.
func immutable(t reflect.Type) bool {
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]() || k == reflect.Struct && t.PkgPath() == "github.com/millrace/millrace/agg":
		return true
	case k == reflect.Array:
		return immutable(t.Elem())
	case k == reflect.Struct:
		for f := range t.Fields() {
			if !immutable(f.Type) {
				return false
			}
		}
		return true
	default:
		return k != reflect.Pointer && k != reflect.Slice && k != reflect.Map && k != reflect.Interface
	}
}

// settable reports whether reflection can set a field, or the exported fields in it.
func settable(f reflect.StructField) bool {
	return f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct && !hidesMemory(f.Type)
}

// hidesMemory reports whether t is a struct with mutable memory behind an unexported field.
func hidesMemory(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for f := range t.Fields() {
		if !settable(f) && !immutable(f.Type) {
			return true
		}
	}
	return false
}

type planner struct {
	aggregate reflect.Type
	wanted    map[reference]bool
	copiers   map[reflect.Type]*copier // includes copiers under construction, for recursive types
}

// keeps reports whether the aggregate can retain the memory that a value of type t refers to. It can if it has a
// reference of the same type, an interface that t implements, or a pointer to a part of that memory.
func (p *planner) keeps(t reflect.Type) bool {
	r, ok := referenceOf(t)
	if !ok || p.wanted[r] {
		return ok
	}
	for w := range p.wanted {
		if w.kind == reflect.Interface && t.Implements(w.to) {
			return true
		}
	}
	return (r.kind == reflect.Pointer || r.kind == reflect.Slice) && p.pointsInto(r.to)
}

// pointsInto reports whether the aggregate can hold the address of a t, or of a field or element in it.
func (p *planner) pointsInto(t reflect.Type) bool {
	if p.wanted[reference{reflect.Pointer, t}] {
		return true
	}
	if t.Kind() == reflect.Array {
		return p.wanted[reference{reflect.Slice, t.Elem()}] || p.pointsInto(t.Elem())
	}
	if t.Kind() == reflect.Struct {
		for f := range t.Fields() {
			if settable(f) && p.pointsInto(f.Type) {
				return true
			}
		}
	}
	return false
}

func (p *planner) copier(t reflect.Type) copier {
	needed := false
	walk(t, map[reflect.Type]bool{}, func(t reflect.Type) {
		needed = needed || p.keeps(t) || t.Kind() == reflect.Interface && len(p.wanted) > 0 // it may hold anything
	})
	if !needed {
		return nil
	}
	if c := p.copiers[t]; c != nil {
		return func(v reflect.Value, depth int) {
			if depth > maxDepth {
				panic(cycleError(t))
			}
			(*c)(v, depth)
		}
	}
	c := new(copier)
	p.copiers[t] = c
	*c = p.byKind(t)
	return *c
}

func (p *planner) byKind(t reflect.Type) copier {
	switch k := t.Kind(); {
	case k == reflect.Interface && p.keeps(t):
		return dynamic(t)
	case k == reflect.Interface:
		return dynamic(p.aggregate)
	case k == reflect.Struct:
		return p.fields(t)
	case k == reflect.Array:
		return elements(p.copier(t.Elem()))
	case k == reflect.Slice:
		return slice(p.copier(t.Elem()))
	case k == reflect.Map:
		return mapping(p.copier(t.Elem()))
	case t.Implements(reflect.TypeFor[proto.Message]()):
		return message
	case hidesMemory(t.Elem()) && marshaled(t.Elem()) == nil && p.copiers[t.Elem()] == nil:
		return func(reflect.Value, int) {} // share the whole value: a partial copy is worse than none
	}
	return pointer(p.copier(t.Elem()))
}

func (p *planner) fields(t reflect.Type) copier {
	if c := marshaled(t); c != nil && hidesMemory(t) {
		return c
	}
	copiers := make([]copier, t.NumField())
	for i := range copiers {
		if f := t.Field(i); settable(f) {
			copiers[i] = p.copier(f.Type)
		}
	}
	return func(v reflect.Value, depth int) {
		for i, c := range copiers {
			if c != nil {
				c(v.Field(i), depth)
			}
		}
	}
}

// marshaled returns a copier that marshals and unmarshals a t, or nil if t has no methods for that.
func marshaled(t reflect.Type) copier {
	type binary interface {
		encoding.BinaryMarshaler
		encoding.BinaryUnmarshaler
	}
	type gobbed interface { // the numbers of math/big
		GobEncode() ([]byte, error)
		GobDecode([]byte) error
	}
	for f := range t.Fields() {
		if f.Anonymous && t.NumField() > 1 { // the methods may be promoted from one field, and miss the others
			return nil
		}
	}
	switch reflect.New(t).Interface().(type) {
	case binary:
		return roundTrip(binary.MarshalBinary, binary.UnmarshalBinary)
	case gobbed:
		return roundTrip(gobbed.GobEncode, gobbed.GobDecode)
	case proto.Message:
		return roundTrip(proto.Marshal, func(m proto.Message, b []byte) error { return proto.Unmarshal(b, m) })
	}
	return nil
}
