// SPDX-License-Identifier: Apache-2.0

//go:build !linux || !cgo

package malloc

// Tune does nothing: there is no glibc.
func Tune() (stop func()) { return func() {} }
