// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"testing"
)

func TestShortVarintsAreReadAsByTheStandardLibrary(t *testing.T) {
	for start := range 1 << 16 {
		b := []byte{byte(start), byte(start >> 8), 1}
		for n := range len(b) + 1 {
			want, wantWidth := binary.Varint(b[:n])
			if got, width := varint(b[:n]); got != want || width != wantWidth {
				t.Fatalf("%x is %d of %d bytes, want %d of %d", b[:n], got, width, want, wantWidth)
			}
		}
	}
}
