// SPDX-License-Identifier: Apache-2.0

// Package crc computes the CRC-32C of record batches.
package crc

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sum returns the checksum of b.
func Sum(b []byte) uint32 { return Update(0, b) }

// Update extends the checksum sum with the bytes of b.
func Update(sum uint32, b []byte) uint32 { return crc32.Update(sum, castagnoli, b) }

// Rehead updates the checksum sum after the first bytes of the data have changed. It takes the old and the new version
// of those bytes, which have the same length, and the number of bytes that follow them. The bytes that follow are not
// read, so damage to them stays detectable.
func Rehead(sum uint32, before, after []byte, rest int) uint32 {
	// The checksum is linear, so the difference between the heads propagates as if the rest were zeros.
	return sum ^ afterZeros(Sum(before)^Sum(after), rest)
}

// one is the polynomial 1. The bits are reversed, as usual for CRC-32C: the highest bit is the coefficient of x^0.
const one = 1 << 31

// afterZeros returns the polynomial p times x^(8*n), modulo the CRC polynomial.
func afterZeros(p uint32, n int) uint32 {
	for i := 0; n > 0; i, n = i+1, n>>1 {
		if n&1 != 0 {
			p = multiply(p, powers[i])
		}
	}
	return p
}

// powers are x^(8 * 2^i) modulo the polynomial.
var powers = func() (p [63]uint32) {
	p[0] = one >> 8
	for i := 1; i < len(p); i++ {
		p[i] = multiply(p[i-1], p[i-1])
	}
	return p
}()

// multiply returns the product of two polynomials modulo the CRC polynomial.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crc32.Castagnoli&-(b&1)
	}
	return product
}
