// SPDX-License-Identifier: Apache-2.0

package sst

import (
	"encoding/binary"
	"math/bits"
)

// A filter is the Bloom filter that RocksDB calls legacy, and reads in tables of all versions. All bits of a key lie in one line.
type filter struct {
	bits  []byte
	lines uint32
	// waiting are hashes whose bits are not set yet. In a loop of their own, the misses of the processor's cache overlap.
	waiting []uint32
}

const (
	keyBits   = 10
	probes    = 6
	lineBytes = 64
	filterEnd = 1 + 4 // probes | lines

	mostWaiting = 256
)

func newFilter(rows int) filter {
	lines := rows*keyBits/(8*lineBytes) + 1 | 1 // odd, so that all bits of a hash choose the line
	return filter{bits: make([]byte, lines*lineBytes, lines*lineBytes+filterEnd), lines: uint32(lines)}
}

func (f *filter) add(key []byte) {
	if f.waiting = append(f.waiting, hash(key)); len(f.waiting) == mostWaiting {
		f.setBits()
	}
}

func (f *filter) setBits() {
	for _, h := range f.waiting {
		line, step := (*[lineBytes]byte)(f.bits[int(h%f.lines)*lineBytes:]), bits.RotateLeft32(h, 15)
		for range probes {
			line[h/8%lineBytes] |= 1 << (h % 8)
			h += step
		}
	}
	f.waiting = f.waiting[:0]
}

func (f *filter) finish() []byte {
	f.setBits()
	return binary.LittleEndian.AppendUint32(append(f.bits, probes), f.lines)
}

// hash is the one that the format prescribes. It takes the bytes behind the last whole word as signed numbers.
func hash(key []byte) uint32 {
	const seed, factor = 0xbc9f1d34, 0xc6a4a793
	h := seed ^ uint32(len(key))*factor
	for ; len(key) >= 4; key = key[4:] {
		h = (h + binary.LittleEndian.Uint32(key)) * factor
		h ^= h >> 16
	}
	if len(key) == 0 {
		return h
	}
	for i, b := range key {
		h += uint32(int8(b)) << (8 * i)
	}
	h *= factor
	return h ^ h>>24
}
