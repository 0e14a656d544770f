// SPDX-License-Identifier: Apache-2.0

//go:build !amd64 || purego

package crc

func sumFront(b []byte) (sum uint32, rest []byte) { return 0, b }
