// SPDX-License-Identifier: Apache-2.0

// Package nullable recognizes the types that have a null: opt.V and pointers. It does not import package opt, so the
// packages that opt imports can use it.
package nullable

import (
	"reflect"
	"strings"
	"unsafe"
)

// IsOpt reports whether t is an opt.V. Its fields are Value and OK.
func IsOpt(t reflect.Type) bool {
	return t.PkgPath() == "github.com/millrace/millrace/opt" && strings.HasPrefix(t.Name(), "V[")
}

// Present returns the type in an opt.V or behind a pointer, or else t.
func Present(t reflect.Type) reflect.Type {
	switch {
	case IsOpt(t):
		return t.Field(0).Type
	case t.Kind() == reflect.Pointer:
		return t.Elem()
	}
	return t
}

// A Test checks whether a value is the null of its type. It uses unsafe because reflection would move each value to the
// heap.
type Test struct {
	opt, pointer bool
	ok           uintptr // the offset of the OK field of an opt.V
}

// TestOf returns the Test of t.
func TestOf(t reflect.Type) Test {
	if IsOpt(t) {
		return Test{opt: true, ok: t.Field(1).Offset}
	}
	return Test{pointer: t.Kind() == reflect.Pointer}
}

// Applies reports whether the type has a null.
func (t Test) Applies() bool { return t.opt || t.pointer }

// Of reports whether *v is null. The type must have a null.
func (t Test) Of[T any](v *T) bool { return t.at(unsafe.Pointer(v)) }

func (t Test) at(p unsafe.Pointer) bool {
	if t.opt {
		return !*(*bool)(unsafe.Add(p, t.ok))
	}
	return *(*unsafe.Pointer)(p) == nil
}

// IsNull returns a function that reports whether a T is null, or nil if T has no null.
func IsNull[T any]() func(T) bool {
	t := TestOf(reflect.TypeFor[T]())
	if !t.Applies() {
		return nil
	}
	return func(v T) bool { return t.Of(&v) }
}
