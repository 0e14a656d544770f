// SPDX-License-Identifier: Apache-2.0

// Package crc computes the CRC-32C of record batches.
package crc

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sum returns the checksum of b.
//
// Long input is seldom in the processor's cache. Given 4032 bytes or more, hash/crc32 on amd64 reads three distant
// places in turn, which the prefetcher does not follow: shorter steps are faster then.
func Sum(b []byte) (sum uint32) {
	const (
		long = 64 << 10
		step = 7*504 + 8 // its blocks for shorter input, and what it may need for alignment
	)
	if len(b) >= long {
		for ; len(b) > step; b = b[step:] {
			sum = crc32.Update(sum, castagnoli, b[:step])
		}
	}
	return crc32.Update(sum, castagnoli, b)
}

// Rehead returns the checksum of bytes that had the checksum sum, after their head was replaced by one of the same
// length. rest is the number of bytes behind the head, which are not read: damage to them stays visible.
func Rehead(sum uint32, before, after []byte, rest int) uint32 {
	// The checksum is linear, so the heads' difference is carried over the rest as over zeros: times x^(8*rest).
	diff := Sum(before) ^ Sum(after)
	for i := 0; rest > 0; i, rest = i+1, rest>>1 {
		if rest&1 != 0 {
			diff = multiply(diff, powers[i])
		}
	}
	return sum ^ diff
}

// powers are x^(8 * 2^i) modulo the polynomial. The highest bit stands for x^0.
var powers = func() (p [63]uint32) {
	p[0] = 1 << (31 - 8)
	for i := 1; i < len(p); i++ {
		p[i] = multiply(p[i-1], p[i-1])
	}
	return p
}()

// multiply returns the product of two polynomials modulo that of the checksum.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crc32.Castagnoli&-(b&1)
	}
	return product
}
