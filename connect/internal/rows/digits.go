// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"math"
	"strconv"
)

// HasAllDigits reports whether f, a float of 32 or 64 bits, preserves all digits of the number that it was parsed from.
func HasAllDigits(f float64, bits int, number []byte) bool {
	const most = 17
	var a, b, text [32]byte
	want := significant(a[:0], number)
	if len(want) == 0 || len(want) > most {
		return len(want) == 0
	}
	if bits == 64 && len(want) <= 15 && math.Abs(f) > 1e-300 {
		return true
	}
	return bytes.Equal(want, significant(b[:0], strconv.AppendFloat(text[:0], f, 'e', -1, bits))) ||
		bytes.Equal(want, significant(b[:0], strconv.AppendFloat(text[:0], f, 'e', len(want)-1, bits)))
}

// significant appends the digits of a number, without leading and trailing zeros.
func significant(dst, number []byte) []byte {
	for _, c := range number {
		if c == 'e' || c == 'E' {
			break
		}
		if c > '0' || c == '0' && len(dst) > 0 {
			dst = append(dst, c)
		}
	}
	return bytes.TrimRight(dst, "0")
}
