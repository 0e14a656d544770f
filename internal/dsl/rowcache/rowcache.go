// SPDX-License-Identifier: Apache-2.0

// Package rowcache caches the rows of a table that one goroutine writes and many read. Nobody takes a lock.
//
// A slot of the hash table leads to a chain of entries, which never change. A reader that misses reads the row, and adds it
// only if the slot is still as it was before the read. The writer puts a new mark into the slots of the keys that it has
// changed. So a row that was read before a change is either removed or never added.
package rowcache

import (
	"hash/maphash"
	"iter"
	"math/bits"
	"sync/atomic"
	"unsafe"
)

const (
	// leastRoom is the memory of a new cache, in bytes.
	leastRoom = 256 << 10
	// roomPerSlot is about the memory of a small row.
	roomPerSlot = 128
	// A cache that cannot grow is emptied after it has refused so many times its room: other keys may be in use by now.
	refusedRooms = 4
)

// A Cache holds rows of type R by their encoded keys. Any goroutine may call Get; the other methods belong to the writer.
type Cache[R any] struct {
	seed  maphash.Seed
	table atomic.Pointer[table[R]]
}

type table[R any] struct {
	slots []atomic.Pointer[entry[R]]
	room  int64

	_             [64]byte     // hits read the fields above, misses write those below
	used, refused atomic.Int64 // bytes
}

// An entry with the hash 0 is a mark.
type entry[R any] struct {
	hash  uint64
	key   string
	next  *entry[R]
	bytes int64
	row   R
}

// New returns an empty cache.
func New[R any]() *Cache[R] {
	c := &Cache[R]{seed: maphash.MakeSeed()}
	c.renew(leastRoom)
	return c
}

func (c *Cache[R]) renew(room int64) {
	t := &table[R]{slots: make([]atomic.Pointer[entry[R]], 1<<(bits.Len64(uint64(room/roomPerSlot))-1)), room: room}
	t.used.Store(8 * int64(len(t.slots)))
	c.table.Store(t)
}

func (c *Cache[R]) hash(key []byte) uint64 { return maphash.Bytes(c.seed, key) | 1<<63 }

func (t *table[R]) slot(hash uint64) *atomic.Pointer[entry[R]] {
	return &t.slots[hash&uint64(len(t.slots)-1)]
}

// Get returns the row of key. If the cache lacks it, read returns it, with the memory that it points to.
func (c *Cache[R]) Get(key []byte, read func(key []byte) (row R, bytes int, err error)) (R, error) {
	t, hash := c.table.Load(), c.hash(key)
	slot := t.slot(hash)
	first := slot.Load()
	for e := first; e != nil; e = e.next {
		if e.hash == hash && e.key == string(key) {
			return e.row, nil
		}
	}
	row, bytes, err := read(key)
	if err != nil {
		return row, err
	}
	size := int64(unsafe.Sizeof(*first)) + int64(len(key)+bytes)
	if t.used.Load()+size > t.room {
		t.refused.Add(size)
	} else if slot.CompareAndSwap(first, &entry[R]{hash, string(key), first, size, row}) {
		t.used.Add(size)
	}
	return row, nil
}

// Forget removes the rows of keys. The writer calls it when reads give their new values.
func (c *Cache[R]) Forget(keys iter.Seq[[]byte]) {
	t, mark, freed := c.table.Load(), &entry[R]{}, int64(0)
	for key := range keys {
		for e := t.slot(c.hash(key)).Swap(mark); e != nil; e = e.next {
			freed += e.bytes
		}
	}
	t.used.Add(-freed)
}

// Fit enlarges a full cache and shrinks one that has lost its memory; either is empty afterwards. reserve reports whether
// the cache may have so many bytes in all. If rows were refused, Fit returns the room that was too small, else 0.
func (c *Cache[R]) Fit(reserve func(bytes int64) bool) (outgrown int64, enlarged bool) {
	t := c.table.Load()
	room, refused := t.room, t.refused.Load()
	if refused > 0 {
		outgrown, room = room, 4*room
	}
	for !reserve(room) && room > leastRoom {
		room /= 2
	}
	if room != t.room || refused > refusedRooms*room {
		c.renew(room)
	}
	return outgrown, room > t.room
}
