// SPDX-License-Identifier: Apache-2.0

//go:build !amd64 || purego

package crc

func updateFront(sum uint32, b []byte) (_ uint32, rest []byte) { return sum, b }
