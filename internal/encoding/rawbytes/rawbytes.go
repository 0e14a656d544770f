// SPDX-License-Identifier: Apache-2.0

// Package rawbytes handles keys and values whose encoding is their own bytes: those of [serde.String] and [serde.Bytes],
// also for named types. Stores look such a key up where it lies, and a source that only counts allocates nothing.
package rawbytes

import (
	"reflect"
	"unsafe"
)

// Bytes returns the memory of a string or a slice of bytes, which the caller must not change. It is not nil.
//
// It needs unsafe because T is known to be one of these only at run time, by [serde.Traits], and a conversion would copy.
func Bytes[T any](v *T) []byte {
	s := *(*string)(unsafe.Pointer(v)) // a slice begins like a string
	if len(s) == 0 {
		return []byte{}
	}
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// BytesAt is [Bytes] for a pointer in an any.
func BytesAt(p any) []byte { return Bytes((*string)(reflect.ValueOf(p).UnsafePointer())) }

// A Target is a string or a slice of bytes that is set without a copy. It needs unsafe for the same reason as [Bytes].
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

// Set has the target point to b. A conversion to a string, without unsafe, would copy it.
func (t Target) Set(b []byte) {
	if t.bytes != nil {
		*t.bytes = b
	} else {
		*t.text = unsafe.String(unsafe.SliceData(b), len(b))
	}
}

// Clone returns a copy of src, which is not nil.
func Clone(src []byte) []byte {
	b := make([]byte, len(src)) // with the copy behind it, the compiler leaves out the zeroing
	copy(b, src)
	return b
}
