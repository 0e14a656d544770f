// SPDX-License-Identifier: Apache-2.0

package crc

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestAChecksumInStepsIsThatOfTheWhole(t *testing.T) {
	b := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	for n := 0; n < len(b); n += n/8 + 1 {
		if got, want := Sum(b[:n]), crc32.Checksum(b[:n], castagnoli); got != want {
			t.Errorf("%d bytes have the checksum %08x, want %08x", n, got, want)
		}
	}
}

func TestAChecksumFollowsANewHead(t *testing.T) {
	const head = 40
	random, b := rand.NewChaCha8([32]byte{}), make([]byte, 1<<20)
	_, _ = random.Read(b)
	for n := head; n < len(b); n += (n-head)/8 + 1 {
		sum, before := Sum(b[:n]), bytes.Clone(b[:head])
		_, _ = random.Read(b[:head])
		if got, want := Rehead(sum, before, b[:head], n-head), Sum(b[:n]); got != want {
			t.Errorf("%d bytes get the checksum %08x, want %08x", n, got, want)
		}
	}
}
