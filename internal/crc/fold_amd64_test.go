// SPDX-License-Identifier: Apache-2.0

//go:build !purego

package crc

import "testing"

func TestProcessorsWithFewerInstructionsGetTheSameChecksums(t *testing.T) {
	defer func(a, b, c bool) { wide, vectors, canFold = a, b, c }(wide, vectors, canFold)
	wide = false
	t.Run("no AVX-512", TestAChecksumInStepsIsThatOfTheWhole)
	vectors = false
	t.Run("no VPCLMULQDQ", TestAChecksumInStepsIsThatOfTheWhole)
	canFold = false
	t.Run("no AVX2", TestAChecksumInStepsIsThatOfTheWhole)
}
