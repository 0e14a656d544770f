// SPDX-License-Identifier: Apache-2.0

package keyhash_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore/keyhash"
)

func TestEachBitAndTheLengthAndTheSeedChangeTheHash(t *testing.T) {
	seen := map[uint64]string{}
	for _, seed := range []*keyhash.Seed{keyhash.NewSeed(), keyhash.NewSeed()} {
		for n := range 70 {
			for bit := -1; bit < 8*n; bit++ {
				key := make([]byte, n)
				if bit >= 0 {
					key[bit/8] = 1 << (bit % 8)
				}
				hash, name := seed.Sum(key), fmt.Sprintf("%d bytes with bit %d", n, bit)
				if other, ok := seen[hash]; ok {
					t.Fatalf("%s have the hash of %s", name, other)
				}
				seen[hash] = name
			}
		}
	}
}

// Tables take their slot from the low bits of a hash, and their tag from the high ones.
func TestKeysFromACounterSpreadEvenly(t *testing.T) {
	const buckets, each = 256, 256 // the bounds below are eight standard deviations away
	for name, key := range map[string]func(i int) []byte{
		"two bytes": func(i int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(i)) },
		"a number":  func(i int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) },
		"digits":    func(i int) []byte { return fmt.Append(nil, i) },
		"an id":     func(i int) []byte { return fmt.Appendf(nil, "k%08d", i) },
		"a window":  func(i int) []byte { return fmt.Appendf(nil, "segment:%d:start:%013d", i%256, i/256*1000) },
	} {
		seed := keyhash.NewSeed()
		var counts [8][buckets]int // by each byte of the hash
		for i := range buckets * each {
			for at, hash := 0, seed.Sum(key(i)); at < 8; at, hash = at+1, hash>>8 {
				counts[at][byte(hash)]++
			}
		}
		for at, c := range counts {
			if least, most := slices.Min(c[:]), slices.Max(c[:]); least < each/2 || most > each*3/2 {
				t.Errorf("%s: byte %d of the hash has a value %d to %d times, want about %d", name, at, least, most, each)
			}
		}
	}
}
