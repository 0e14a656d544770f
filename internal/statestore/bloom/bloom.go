// SPDX-License-Identifier: Apache-2.0

// Package bloom is a Bloom filter over hashes. Each hash sets four bits in the same word, so a lookup misses the CPU
// cache at most once. If the filter has 8 bits of memory per hash, the false positive rate is one in thirty.
package bloom

import (
	"math/bits"

	"github.com/millrace/millrace/internal/statestore/prefetch"
)

// A Filter is a set of hashes that may report false positives.
type Filter struct {
	words []uint64
	ones  int64 // bits that are set
}

// New returns an empty filter of about the given size.
func New(bytes int64) *Filter { return &Filter{words: make([]uint64, max(bytes/8, 1))} }

// Bytes returns the filter's memory, 0 for nil.
func (f *Filter) Bytes() int64 {
	if f == nil {
		return 0
	}
	return 8 * int64(len(f.words))
}

// Add adds a hash.
func (f *Filter) Add(hash uint64) {
	w, m := f.word(hash), mask(hash)
	f.ones += int64(bits.OnesCount64(m &^ *w))
	*w |= m
}

// AddAll adds hashes. Their CPU cache misses overlap.
func (f *Filter) AddAll(hashes []uint64) {
	for _, hash := range hashes {
		f.Add(hash)
	}
}

// Lacks reports that the hash was certainly not added.
func (f *Filter) Lacks(hash uint64) bool { return mask(hash)&^*f.word(hash) != 0 }

// Prefetch is a hint that the hash is looked up soon.
func (f *Filter) Prefetch(hash uint64) { prefetch.Value(f.word(hash)) }

// Fill returns the fraction f of bits that are set. The false positive rate is a little above f⁴.
func (f *Filter) Fill() float64 { return float64(f.ones) / float64(8*f.Bytes()) }

// word returns the word of a hash. The high bits of the hash choose the word, and the low bits choose the bits in it.
func (f *Filter) word(hash uint64) *uint64 {
	i, _ := bits.Mul64(hash, uint64(len(f.words)))
	return &f.words[i]
}

func mask(hash uint64) uint64 {
	return 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63)
}
