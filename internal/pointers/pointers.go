// SPDX-License-Identifier: Apache-2.0

// Package pointers tells where the values of a type have pointers.
package pointers

import (
	"reflect"
	"time"
	"unsafe"
)

// Offsets are the places in a type of all pointers that a decoder could direct into its input.
type Offsets []uintptr

// Of returns the pointers of T. ok is false if more can be reached through them, as in a map.
func Of[T any]() (all Offsets, ok bool) {
	ok = all.add(reflect.TypeFor[T](), 0)
	return all, ok
}

// None reports whether a T holds no pointer, so that its size is all its memory.
func None[T any]() bool { return pointerless(reflect.TypeFor[T]()) }

// Immutable reports whether the holder of a copy of a T cannot change the original: it has only numbers, strings and times.
func Immutable[T any]() bool { return immutable(reflect.TypeFor[T]()) }

func immutable(t reflect.Type) bool {
	switch {
	case t.Kind() == reflect.String || t == reflect.TypeFor[time.Time]():
		return true
	case t.Kind() == reflect.Array:
		return immutable(t.Elem())
	case t.Kind() != reflect.Struct:
		return pointerless(t)
	}
	for f := range t.Fields() {
		if !immutable(f.Type) {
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
		return pointerless(t.Elem())
	case reflect.Slice, reflect.Pointer:
		*p = append(*p, at)
		return pointerless(t.Elem())
	case reflect.String:
		*p = append(*p, at)
		return true
	default:
		return pointerless(t)
	}
}

func pointerless(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if !pointerless(f.Type) {
				return false
			}
		}
		return true
	case reflect.Array:
		return pointerless(t.Elem())
	default:
		return t.Kind() >= reflect.Bool && t.Kind() <= reflect.Complex128
	}
}

// Into reports whether the value at v points into src. Only unsafe can compare addresses; reflection would cost an
// allocation for each record.
func (p Offsets) Into[T any](v *T, src []byte) bool {
	for _, at := range p {
		if *(*uintptr)(unsafe.Add(unsafe.Pointer(v), at))-uintptr(unsafe.Pointer(unsafe.SliceData(src))) < uintptr(len(src)) {
			return true
		}
	}
	return false
}
