// SPDX-License-Identifier: Apache-2.0

package crc

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestSumIsCRC32C(t *testing.T) {
	const want = 0xe3069283 // the standard check value
	if whole, parts := Sum([]byte("123456789")), Update(Sum([]byte("1234")), []byte("56789")); whole != want || parts != want {
		t.Errorf("the checksum is %08x, and %08x in two parts; want %08x", whole, parts, uint32(want))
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
