// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"reflect"
	"time"
	"unsafe"
)

// The memory of a fetch is used again when its records are processed. A serde must not keep the bytes that it
// decodes, but one that does would then corrupt data silently. So a source checks each key and value, and the memory
// is left to the garbage collector once one of them points into it.

// pointers are the offsets in a type of all pointers that a decoder could direct into its input.
type pointers []uintptr

// pointersOf returns the pointers of T. ok is false if more can be reached through them, as in a map.
func pointersOf[T any]() (all pointers, ok bool) {
	ok = all.add(reflect.TypeFor[T](), 0)
	return all, ok
}

func (p *pointers) add(t reflect.Type, at uintptr) bool {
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

// into reports whether the value at v points into src.
func (p pointers) into(v unsafe.Pointer, src []byte) bool {
	for _, at := range p {
		if *(*uintptr)(unsafe.Add(v, at))-uintptr(unsafe.Pointer(unsafe.SliceData(src))) < uintptr(len(src)) {
			return true
		}
	}
	return false
}
