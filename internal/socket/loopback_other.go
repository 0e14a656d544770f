// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package socket

func unpace(uintptr) {}
