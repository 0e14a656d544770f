// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !purego

package prefetch

import "unsafe"

// lines asks for the first, the middle and the last of n bytes at p. It never faults.
//
//go:noescape
func lines(p unsafe.Pointer, n int)

// forLater asks for all n bytes at p, and leaves the nearest cache alone. It never faults.
//
//go:noescape
func forLater(p unsafe.Pointer, n int)

// forWrite asks for the [WriteBytes] from p + at on. It never faults.
//
//go:noescape
func forWrite(p unsafe.Pointer, at int)
