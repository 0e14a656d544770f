// SPDX-License-Identifier: Apache-2.0

// Package prefetch asks the processor to bring memory into its cache. Unlike a read, the program goes on meanwhile.
// On other processors than amd64 and arm64 it does nothing.
package prefetch

import "unsafe"

// Lines asks for both ends and the middle of the n bytes at p. The instruction takes an address, which needs unsafe. It
// reads nothing, and cannot fail.
func Lines(p unsafe.Pointer, n int) { lines(p, n) }

// Value asks for both ends and the middle of *v.
func Value[T any](v *T) { lines(unsafe.Pointer(v), int(unsafe.Sizeof(*v))) }

// Text asks for both ends and the middle of the bytes of b.
func Text[T string | []byte](b T) {
	if len(b) > 0 {
		lines(*(*unsafe.Pointer)(unsafe.Pointer(&b)), len(b)) // both types begin with their pointer
	}
}
