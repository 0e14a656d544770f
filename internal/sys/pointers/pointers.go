// SPDX-License-Identifier: Apache-2.0

// Package pointers finds out by reflection whether and where the values of a type contain pointers.
package pointers

import (
	"reflect"
	"time"
	"unsafe"
)

// Offsets lists the byte offsets of the pointers within a type. It serves to find out whether a decoded value still
// refers to the decoder's input buffer.
type Offsets []uintptr

// Of returns the offsets of the pointers in t. ok is false if the list can't be complete, as for a map or a []string.
func Of(t reflect.Type) (all Offsets, ok bool) {
	ok = all.add(t, 0)
	return all, ok
}

// Immutable reports whether a value cannot be modified through a copy of it, because t contains only numbers, strings
// and times.
func Immutable(t reflect.Type) bool {
	switch {
	case t.Kind() == reflect.String || t == reflect.TypeFor[time.Time]():
		return true
	case t.Kind() == reflect.Array:
		return Immutable(t.Elem())
	case t.Kind() != reflect.Struct:
		return None(t)
	}
	for f := range t.Fields() {
		if !Immutable(f.Type) {
			return false
		}
	}
	return true
}

func (p *Offsets) add(t reflect.Type, at uintptr) bool {
	switch t.Kind() {
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() {
			return true
		}
		for f := range t.Fields() {
			if !p.add(f.Type, at+f.Offset) {
				return false
			}
		}
		return true
	case reflect.Array:
		return None(t.Elem())
	case reflect.Slice, reflect.Pointer:
		*p = append(*p, at)
		return None(t.Elem())
	case reflect.String:
		*p = append(*p, at)
		return true
	default:
		return None(t)
	}
}

// None reports whether t holds no pointer, so that a value uses no memory beyond its own size.
func None(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if !None(f.Type) {
				return false
			}
		}
		return true
	case reflect.Array:
		return None(t.Elem())
	default:
		return t.Kind() >= reflect.Bool && t.Kind() <= reflect.Complex128
	}
}

// Into reports whether *v has a pointer into src. It uses unsafe to compare addresses, because reflection would cost an
// allocation for each record.
func (p Offsets) Into(v any, src []byte) bool {
	if len(p) == 0 {
		return false
	}
	value := reflect.ValueOf(v).UnsafePointer()
	for _, at := range p {
		if *(*uintptr)(unsafe.Add(value, at))-uintptr(unsafe.Pointer(unsafe.SliceData(src))) < uintptr(len(src)) {
			return true
		}
	}
	return false
}
