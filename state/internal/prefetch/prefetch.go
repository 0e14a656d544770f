// SPDX-License-Identifier: Apache-2.0

// Package prefetch asks the processor to bring memory into its cache. Unlike a read, the program goes on meanwhile.
// On other processors than amd64 and arm64 it does nothing.
package prefetch

import "unsafe"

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
