// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/statestore/prefetch"
)

// A bufferIndex is the hash table of a write buffer. It is often not needed: while all keys of the buffer are cached,
// only interactive queries read the buffer. So lookups use binary search at first, and the table is built once there
// have been many.
type bufferIndex struct {
	seed     *keyhash.Seed
	size     int          // size of the table, even before it is built; 0: the write buffer gets no table
	searches atomic.Int64 // binary searches so far
	// slots uses open addressing. The low bits of a slot hold the record's position + 1, and the other bits come from
	// the hash. 0 is free.
	slots atomic.Pointer[[]uint32]
}

// The table of a buffer with n keys is built after n/keysPerSearch binary searches. These have then cost about a
// quarter as much as building the table.
const keysPerSearch = 64

// allowIndex lets the write buffer have a hash table, at most two thirds full. The table's memory is counted from now
// on, even before it is built.
func (l *WriteBuffer) allowIndex(seed *keyhash.Seed) {
	l.index.seed, l.index.size = seed, 4
	for l.index.size*2 < len(l.recs)*3 {
		l.index.size *= 2
	}
}

// find returns the position of key, or -1 if the write buffer does not change it.
func (l *WriteBuffer) find(hash uint64, key []byte) int {
	table := l.index.slots.Load()
	if table == nil {
		return l.search(key)
	}
	slots := *table
	mask := uint32(len(slots) - 1)
	tag := uint32(hash>>32) &^ mask
	for at := uint32(hash) & mask; ; at = (at + 1) & mask {
		slot := slots[at]
		if slot == 0 {
			return -1
		}
		if i := int(slot&mask) - 1; slot&^mask == tag && bytes.Equal(l.key(i), key) {
			return i
		}
	}
}

// search does the work of find by binary search. When the table is due, one caller builds it while others continue to
// search.
func (l *WriteBuffer) search(key []byte) int {
	if l.index.size > 0 && l.index.searches.Add(1) == int64(len(l.recs)/keysPerSearch+1) {
		l.makeIndex()
	}
	if i := l.seek(key); i < len(l.recs) && bytes.Equal(l.key(i), key) {
		return i
	}
	return -1
}

func (l *WriteBuffer) makeIndex() {
	slots := prefetch.Zeros[uint32](l.index.size)
	mask := uint32(len(slots) - 1)
	var hashes [64]uint64 // computed first, so that the CPU cache misses overlap below
	for from := 0; from < len(l.recs); from += len(hashes) {
		some := hashes[:min(len(hashes), len(l.recs)-from)]
		for i := range some {
			some[i] = l.index.seed.Sum(l.key(from + i))
		}
		for i, hash := range some {
			at := uint32(hash) & mask
			for slots[at] != 0 {
				at = (at + 1) & mask
			}
			slots[at] = uint32(hash>>32)&^mask | uint32(from+i+1)
		}
	}
	l.index.slots.Store(&slots)
}

// prefetchBuffers prefetches the newest record for each hash, from the buffers that have a hash table. It takes at most
// prefetchKeys hashes. It returns the hashes that have no record, in the memory of its argument.
func prefetchBuffers(buffers []*WriteBuffer, hashes []uint64) (missing []uint64) {
	for _, l := range buffers {
		slots := l.index.slots.Load()
		for i := 0; slots != nil && i < len(hashes); i++ {
			prefetch.Value(&(*slots)[uint32(hashes[i])&uint32(len(*slots)-1)])
		}
	}
	var found [prefetchKeys]struct{ buffer, at int32 }
	n := 0
	for buffer, l := range slices.Backward(buffers) {
		slots := l.index.slots.Load()
		if slots == nil {
			continue
		}
		missing = hashes[:0]
		for _, hash := range hashes {
			if at := firstMatch(*slots, hash); at < 0 {
				missing = append(missing, hash)
			} else {
				prefetch.Value(&l.recs[at])
				found[n].buffer, found[n].at, n = int32(buffer), int32(at), n+1
			}
		}
		hashes = missing
	}
	for _, f := range found[:n] {
		buffers[f.buffer].prefetchRecord(int(f.at))
	}
	return hashes
}

// firstMatch returns the position of the first record whose slot matches hash, or -1.
func firstMatch(slots []uint32, hash uint64) int {
	mask := uint32(len(slots) - 1)
	at := uint32(hash) & mask
	for slots[at] != 0 && slots[at]&^mask != uint32(hash>>32)&^mask {
		at = (at + 1) & mask
	}
	return int(slots[at]&mask) - 1
}
