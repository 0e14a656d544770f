// SPDX-License-Identifier: Apache-2.0

package duequeue

import (
	"hash/maphash"
	"math/bits"
)

// A filter is a Bloom filter in which a key sets four bits of one word. Keys cannot be removed, so the index rebuilds
// the filter when it is full. A full filter has 16 bits per key and a false-positive rate of 1 in 200.
type filter struct {
	seed  maphash.Seed
	words []uint64 // its length is a power of two
	added int
}

const keysPerWord = 4

func (f *filter) bytes() int64 { return 8 * int64(len(f.words)) }

func (f *filter) full() bool { return f.added >= keysPerWord*len(f.words) }

// reset empties the filter, and sizes it for more than 2*n keys.
func (f *filter) reset(n int) {
	size := max(64, 1<<bits.Len(uint(2*n/keysPerWord)))
	if size > len(f.words) || size < len(f.words)/8 {
		f.seed, f.words = maphash.MakeSeed(), make([]uint64, size)
	}
	clear(f.words)
	f.added = 0
}

func (f *filter) add(key []byte) {
	word, mask := f.place(key)
	*word |= mask
	f.added++
}

func (f *filter) lacks(key []byte) bool {
	if len(f.words) == 0 {
		return true
	}
	word, mask := f.place(key)
	return *word&mask != mask
}

func (f *filter) place(key []byte) (word *uint64, mask uint64) {
	h := maphash.Bytes(f.seed, key)
	return &f.words[h&uint64(len(f.words)-1)], 1<<(h>>58) | 1<<(h>>52&63) | 1<<(h>>46&63) | 1<<(h>>40&63)
}
