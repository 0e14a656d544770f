// SPDX-License-Identifier: Apache-2.0

//go:build !purego

package crc

import "testing"

func TestProcessorsWithFewerInstructionsGetTheSameChecksums(t *testing.T) {
	for name, has := range map[string]*bool{"no AVX-512": &wide, "no VPCLMULQDQ": &canFold} {
		was := *has
		*has = false
		t.Run(name, TestAChecksumInStepsIsThatOfTheWhole)
		*has = was
	}
}
