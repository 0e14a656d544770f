// SPDX-License-Identifier: Apache-2.0

// Package prefetch asks the processor to bring memory into its cache. Unlike a read, the program goes on meanwhile.
// On other processors than amd64 and arm64 it does nothing.
package prefetch

import (
	"unsafe"

	"github.com/millrace/millrace/internal/pointers"
)

// Value asks for both ends and the middle of *v.
func Value[T any](v *T) { lines(unsafe.Pointer(v), int(unsafe.Sizeof(*v))) }

// Slice asks for both ends and the middle of the elements of s.
func Slice[T any](s []T) {
	if len(s) > 0 {
		lines(unsafe.Pointer(&s[0]), len(s)*int(unsafe.Sizeof(s[0])))
	}
}

// Text asks for both ends and the middle of the bytes of b.
func Text[T string | []byte](b T) {
	if len(b) > 0 {
		lines(*(*unsafe.Pointer)(unsafe.Pointer(&b)), len(b)) // both types begin with their pointer
	}
}

// mostPointers bounds the pointers of a value that are followed. A program may read only one of many.
const mostPointers = 4

// Behind returns the function that asks for what a T points to, or nil if it knows no pointer in a T.
func Behind[T any]() func(*T) {
	switch any((*T)(nil)).(type) {
	case *string, *[]byte:
		return func(v *T) { Text(*(*string)(unsafe.Pointer(v))) } // a slice begins like a string
	}
	offsets, _ := pointers.Of[T]() // those up to the first that leads to more
	if offsets = offsets[:min(len(offsets), mostPointers)]; len(offsets) == 0 {
		return nil
	}
	return func(v *T) {
		for _, at := range offsets {
			if p := *(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(v), at)); p != nil {
				lines(p, 1)
			}
		}
	}
}
