// SPDX-License-Identifier: Apache-2.0

// Package rawbytes avoids copies of keys and values that are their own encoding: the strings and byte slices of
// [serde.String] and [serde.Bytes], including named types. With it, a store looks up such a key in place, and a source
// whose records are only counted allocates nothing.
package rawbytes

import (
	"reflect"
	"unsafe"
)

// Bytes returns the memory of a string or a byte slice, which the caller must not modify. The result is never nil.
//
// It needs unsafe because only [serde.Traits], at run time, shows that T is one of these types, and a conversion would
// copy.
func Bytes[T any](v *T) []byte {
	s := *(*string)(unsafe.Pointer(v)) // a slice begins like a string
	if len(s) == 0 {
		return []byte{}
	}
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// BytesAt is [Bytes] for a pointer in an any.
func BytesAt(p any) []byte { return Bytes((*string)(reflect.ValueOf(p).UnsafePointer())) }

// A Target is a string or byte slice variable that can be set without a copy. It needs unsafe for the same reason as
// [Bytes].
type Target struct {
	text  *string
	bytes *[]byte // nil if it is a string
}

// TargetOf returns the Target that p points to.
func TargetOf(p any) Target {
	v := reflect.ValueOf(p)
	if v.Elem().Kind() == reflect.String {
		return Target{text: (*string)(v.UnsafePointer())}
	}
	return Target{bytes: (*[]byte)(v.UnsafePointer())}
}

// Set makes the target point to b. A conversion to a string without unsafe would copy b.
func (t Target) Set(b []byte) {
	if t.bytes != nil {
		*t.bytes = b
	} else {
		*t.text = unsafe.String(unsafe.SliceData(b), len(b))
	}
}

// Clone returns a copy of src. The result is never nil.
func Clone(src []byte) []byte {
	b := make([]byte, len(src)) // the compiler omits the zeroing because a copy follows
	copy(b, src)
	return b
}
