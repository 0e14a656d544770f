// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestAChecksumInStepsIsThatOfTheWhole(t *testing.T) {
	b := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	for n := 0; n < len(b); n += n/8 + 1 {
		if got, want := checksum(b[:n]), crc32.Checksum(b[:n], castagnoli); got != want {
			t.Errorf("%d bytes have the checksum %08x, want %08x", n, got, want)
		}
	}
}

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
