// SPDX-License-Identifier: Apache-2.0

//go:build !(amd64 || arm64) || purego

package prefetch

import "unsafe"

func lines(unsafe.Pointer, int) {}
