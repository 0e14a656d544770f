// SPDX-License-Identifier: Apache-2.0

// Package verbatim is for the serdes whose encoding is a value's own bytes: [serde.String] and [serde.Bytes], also for
// named types. Such a value is written from where it lies, without a call of the serde.
//
// A program may copy a serde and replace one of its functions, so they are told by their functions and not by Name.
package verbatim

import (
	"reflect"
	"runtime"
	"unsafe"

	"github.com/millrace/millrace/internal/prefetch"
	"github.com/millrace/millrace/serde"
)

// Encodes reports whether [Bytes] returns what s appends, for each value.
func Encodes[T any](s serde.Serde[T]) bool {
	return s.IsNull == nil && (is(s.Append, "appendString") || is(s.Append, "appendBytes"))
}

// Decodes reports whether s decodes bytes that are not nil into a copy of what [View] returns.
func Decodes[T any](s serde.Serde[T]) bool {
	return s.IsNull == nil && (is(s.Decode, "decodeString") || is(s.Decode, "decodeBytes"))
}

// is reports whether f is the function of that name in package serde. A program may assign to the variables there, even
// before this package is initialized.
func is(f any, name string) bool {
	return runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name() == reflect.TypeOf(serde.String).PkgPath()+"."+name
}

// Bytes returns the memory of a string or a slice of bytes, which the caller must not change. It is not nil.
func Bytes[T any](v *T) []byte {
	s := *(*string)(unsafe.Pointer(v)) // a slice begins like a string
	if len(s) == 0 {
		return []byte{}
	}
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// View returns b as a string or a slice of bytes, without a copy.
func View[T any](b []byte) T {
	return *(*T)(unsafe.Pointer(&b))
}

// Mutable reports whether a program can change what [View] returns.
func Mutable[T any]() bool { return reflect.TypeFor[T]().Kind() != reflect.String }

// Clone returns a copy of src, which is not nil.
//
// Go mostly places allocations of one size behind each other, in memory that has left the processor's cache since the
// last collection. So each copy asks for the memory of later ones.
func Clone(src []byte) []byte {
	b := make([]byte, len(src)) // with the copy behind it, the compiler leaves out the zeroing
	copy(b, src)
	prefetch.ForWrite(b, len(b)+prefetch.WriteBytes)
	return b
}
