// SPDX-License-Identifier: Apache-2.0

// Package verbatim handles keys and values whose encoding is their own bytes: those of [serde.String] and [serde.Bytes],
// also for named types. Stores look such a key up where it lies, and a source that only counts allocates nothing.
package verbatim

import (
	"unsafe"

	"github.com/millrace/millrace/serde"
)

// Encodes reports whether [Bytes] returns what s appends, for each value.
func Encodes[T any](s serde.Serde[T]) bool { return serde.TraitsOf(s).AppendsVerbatim }

// Decodes reports whether s decodes bytes that are not nil into a copy of what [View] returns.
func Decodes[T any](s serde.Serde[T]) bool { return serde.TraitsOf(s).DecodesVerbatim }

// Bytes returns the memory of a string or a slice of bytes, which the caller must not change. It is not nil.
//
// It needs unsafe because T is known to be one of these only at run time, by [Encodes], and a conversion would copy.
func Bytes[T any](v *T) []byte {
	s := *(*string)(unsafe.Pointer(v)) // a slice begins like a string
	if len(s) == 0 {
		return []byte{}
	}
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// View returns b as a string or a slice of bytes, without a copy. It needs unsafe for the same reason as [Bytes].
func View[T any](b []byte) T {
	return *(*T)(unsafe.Pointer(&b))
}

// Clone returns a copy of src, which is not nil.
func Clone(src []byte) []byte {
	b := make([]byte, len(src)) // with the copy behind it, the compiler leaves out the zeroing
	copy(b, src)
	return b
}
