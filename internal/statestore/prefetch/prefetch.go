// SPDX-License-Identifier: Apache-2.0

// Package prefetch asks the CPU to load memory into its cache. Unlike a read, a prefetch does not stall the program. On
// architectures other than amd64 and arm64 it does nothing.
package prefetch

import "unsafe"

// Lines prefetches both ends and the middle of the n bytes at p. The instruction takes an address, which needs unsafe.
// It reads nothing, and cannot fail.
func Lines(p unsafe.Pointer, n int) { lines(p, n) }

// Value prefetches both ends and the middle of *v.
func Value[T any](v *T) { lines(unsafe.Pointer(v), int(unsafe.Sizeof(*v))) }

// Text prefetches both ends and the middle of the bytes of b.
func Text[T string | []byte](b T) {
	if len(b) > 0 {
		lines(*(*unsafe.Pointer)(unsafe.Pointer(&b)), len(b)) // both types begin with their pointer
	}
}
