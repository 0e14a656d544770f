// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// An aheadList is a hash set of keys that will probably be looked up soon. It also holds the values that were read
// ahead for them from the backing store.
type aheadList struct {
	rows  []aheadRow
	slots []uint32 // open addressing; a slot is 16 bits of the hash, then the index in rows + 1; 0 is free
	data  []byte   // keys, then values
	batch [][]byte // reused by read
}

type aheadRow struct {
	key, body extent // the body is the stored timestamp and value
	read, ok  bool   // whether the key has been read, and whether it has a value
}

// An extent is a range of aheadList.data.
type extent struct{ from, to uint32 }

const (
	aheadRowBytes = int(unsafe.Sizeof(aheadRow{})) + 12 // memory per row, including its average share of the slots
	aheadPosition = 1<<16 - 1                           // mask of the position in a slot
	aheadBatch    = 256                                 // keys per MultiGet

	spareAheadBytes = 16 << 10 // memory that an unused list may keep
)

// reset empties the list, and sizes its table for the given number of keys.
func (l *aheadList) reset(keys int) {
	size := 1 << bits.Len(uint(keys+keys/2))
	l.rows, l.data, l.slots = l.rows[:0], l.data[:0], slices.Grow(l.slots[:0], size)[:size]
	clear(l.slots)
}

// free empties the list, and frees its memory if that exceeds spareAheadBytes.
func (l *aheadList) free() {
	if l.rows = l.rows[:0]; l.memory() > spareAheadBytes {
		*l = aheadList{}
	}
}

// slot returns the slot of key, or the free slot where key belongs.
func (l *aheadList) slot(hash uint64, key []byte) *uint32 {
	for at := hash >> 32; ; at++ {
		slot := &l.slots[at&uint64(len(l.slots)-1)]
		if *slot == 0 || *slot^uint32(hash) <= aheadPosition && bytes.Equal(l.key(*slot&aheadPosition-1), key) {
			return slot
		}
	}
}

// add adds a key, unless the list has it.
func (l *aheadList) add(hash uint64, key []byte) {
	if slot := l.slot(hash, key); *slot == 0 {
		l.rows = append(l.rows, aheadRow{key: l.keep(key)})
		*slot = uint32(hash)&^aheadPosition | uint32(len(l.rows))
	}
}

// find returns the row of key, or nil.
func (l *aheadList) find(hash uint64, key []byte) *aheadRow {
	if len(l.rows) == 0 {
		return nil
	}
	if slot := *l.slot(hash, key); slot != 0 {
		return &l.rows[slot&aheadPosition-1]
	}
	return nil
}

// read reads the values of the keys from the backing store in key order, until the list has limit bytes. It returns the
// number of rows read. It stops silently at an error, because the later lookup of that key reports it.
func (l *aheadList) read(base BackingStore, limit int) (filled int) {
	scratch := keysort.NewScratch()
	defer scratch.Free()
	var some []keysort.Item
	fill := func(i int, body []byte, ok bool) {
		if l.size()+len(body) <= limit {
			r := &l.rows[some[i].Index]
			r.body, r.read, r.ok = l.keep(body), true, ok
			filled++
		}
	}
	for some = range slices.Chunk(keysort.Sort(keysort.Numbered(scratch.For(len(l.rows)), len(l.rows)), l.key), aheadBatch) {
		l.batch = l.batch[:0]
		for _, it := range some {
			l.batch = append(l.batch, l.key(it.Index))
		}
		if all := filled + len(some); base.MultiGet(l.batch, fill) != nil || filled < all {
			break
		}
	}
	clear(l.batch[:cap(l.batch)]) // do not retain old arrays of data
	return filled
}

// keep copies b into data.
func (l *aheadList) keep(b []byte) extent {
	l.data = append(l.data, b...)
	return extent{uint32(len(l.data) - len(b)), uint32(len(l.data))}
}

func (l *aheadList) at(e extent) []byte    { return l.data[e.from:e.to] }
func (l *aheadList) key(row uint32) []byte { return l.at(l.rows[row].key) }

// size returns the bytes in use. memory returns the bytes allocated.
func (l *aheadList) size() int     { return len(l.data) + len(l.rows)*aheadRowBytes }
func (l *aheadList) memory() int64 { return int64(cap(l.data) + cap(l.rows)*aheadRowBytes) }
