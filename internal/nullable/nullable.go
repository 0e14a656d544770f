// SPDX-License-Identifier: Apache-2.0

// Package nullable recognizes the types that have a null, opt.V and pointers, for the packages that opt itself imports.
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

// IsNull returns the test for the null of T, or nil. It avoids reflection, which would move each value to the heap.
func IsNull[T any]() func(T) bool {
	switch t := reflect.TypeFor[T](); {
	case IsOpt(t):
		ok := t.Field(1).Offset
		return func(v T) bool { return !*(*bool)(unsafe.Add(unsafe.Pointer(&v), ok)) }
	case t.Kind() == reflect.Pointer:
		return func(v T) bool { return *(*unsafe.Pointer)(unsafe.Pointer(&v)) == nil }
	}
	return nil
}
