// SPDX-License-Identifier: Apache-2.0

package crc

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestAChecksumInStepsIsThatOfTheWhole(t *testing.T) {
	all := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(all)
	for n := 0; n < len(all)-64; n += max(1, n/8-256) {
		b := all[n%61:][:n]
		if got, want := Sum(b), crc32.Checksum(b, castagnoli); got != want {
			t.Errorf("%d bytes have the checksum %08x, want %08x", n, got, want)
		} else if got = Update(Sum(b[:n/3]), b[n/3:]); got != want {
			t.Errorf("%d bytes in two parts have the checksum %08x, want %08x", n, got, want)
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

func BenchmarkSum(b *testing.B) {
	for _, c := range []struct {
		name       string
		size, from int
	}{{"1KiB", 1 << 10, 1 << 10}, {"16KiB", 16 << 10, 16 << 10}, {"1MiB", 1 << 20, 1 << 20}, {"1MiB-uncached", 1 << 20, 256 << 20}} {
		b.Run(c.name, func(b *testing.B) {
			all := bytes.Repeat([]byte{1}, c.from)
			b.SetBytes(int64(c.size))
			for at := 0; b.Loop(); at = (at + c.size) % c.from {
				Sum(all[at:][:c.size])
			}
		})
	}
}
