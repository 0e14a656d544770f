// SPDX-License-Identifier: Apache-2.0

// Package keyhash hashes the keys of a store. Hashes are never stored, and the seed is random, so an attacker cannot
// craft colliding keys.
//
// Short keys are hashed here and not by package maphash, which makes three nested calls before it reads the first byte.
package keyhash

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"math/rand/v2"
)

// Keys of up to longest bytes are hashed here, with one multiplication per 16 bytes.
const longest = 48

// A Seed selects one of the hash functions. Safe for concurrent use.
type Seed struct {
	secrets [4]uint64
	long    maphash.Seed
}

// NewSeed returns a random seed.
func NewSeed() *Seed {
	return &Seed{[...]uint64{rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64()}, maphash.MakeSeed()}
}

// Sum returns the hash of key.
func (s *Seed) Sum(key []byte) uint64 {
	le, n, state := binary.LittleEndian, len(key), s.secrets[0]
	var a, b uint64 // the last bytes, which may overlap with those before
	switch {
	case n > longest:
		return maphash.Bytes(s.long, key)
	case n > 16:
		for at := 0; at+16 < n; at += 16 {
			state = fold(le.Uint64(key[at:at+8])^s.secrets[1], le.Uint64(key[at+8:at+16])^state)
		}
		a, b = le.Uint64(key[n-16:]), le.Uint64(key[n-8:])
	case n >= 8:
		a, b = le.Uint64(key), le.Uint64(key[n-8:])
	case n >= 4:
		a, b = uint64(le.Uint32(key)), uint64(le.Uint32(key[n-4:]))
	case n > 0:
		a, b = uint64(key[0])<<8|uint64(key[n/2]), uint64(key[n-1])
	}
	high, low := bits.Mul64(a^s.secrets[1], b^state)
	return fold(high^s.secrets[2], low^s.secrets[3]^uint64(n))
}

// fold returns the XOR of the two halves of the 128-bit product.
func fold(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}
