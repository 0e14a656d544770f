// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !purego

package prefetch

import "unsafe"

// lines prefetches the first, the middle and the last of n bytes at p. It never faults.
//
//go:noescape
func lines(p unsafe.Pointer, n int)
