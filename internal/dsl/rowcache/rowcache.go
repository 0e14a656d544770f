// SPDX-License-Identifier: Apache-2.0

// Package rowcache is a lock-free cache for the rows of a table that one goroutine writes and many read.
//
// Each slot of the hash table points to a chain of immutable entries. On a miss, a reader fetches the row, and adds it
// only if the slot has not changed meanwhile. When a key changes, the writer replaces its slot's chain with a new
// marker entry. So a row that was fetched before a change is either removed or never added.
package rowcache

import (
	"hash/maphash"
	"iter"
	"math/bits"
	"sync/atomic"
	"unsafe"
)

const (
	// minCapacity is the capacity of a new cache, in bytes.
	minCapacity = 256 << 10
	// bytesPerSlot is the approximate size of a small row.
	bytesPerSlot = 128
	// A cache that cannot grow is emptied once the rows that did not fit add up to this many times its capacity,
	// because the set of hot keys may have changed.
	maxRejectedCapacities = 4
)

// A Cache holds rows of type R by their encoded keys. Any goroutine may call Get; only the writer may call the other
// methods.
type Cache[R any] struct {
	seed  maphash.Seed
	table atomic.Pointer[table[R]]
}

type table[R any] struct {
	slots    []atomic.Pointer[entry[R]]
	capacity int64

	_              [64]byte     // against false sharing: hits read the fields above, misses write the fields below
	used, rejected atomic.Int64 // bytes
}

// An entry is a cached row, or the writer's marker if hash is 0.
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
	c.renew(minCapacity)
	return c
}

func (c *Cache[R]) renew(capacity int64) {
	t := &table[R]{slots: make([]atomic.Pointer[entry[R]], 1<<(bits.Len64(uint64(capacity/bytesPerSlot))-1)), capacity: capacity}
	t.used.Store(8 * int64(len(t.slots)))
	c.table.Store(t)
}

func (c *Cache[R]) hash(key []byte) uint64 { return maphash.Bytes(c.seed, key) | 1<<63 }

func (t *table[R]) slot(hash uint64) *atomic.Pointer[entry[R]] {
	return &t.slots[hash&uint64(len(t.slots)-1)]
}

// Get returns the row of key. On a miss it calls the function read, which returns the row and the number of bytes that
// the row points to.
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
	if t.used.Load()+size > t.capacity {
		t.rejected.Add(size)
	} else if slot.CompareAndSwap(first, &entry[R]{hash, string(key), first, size, row}) {
		t.used.Add(size)
	}
	return row, nil
}

// Forget removes the rows of keys. The writer calls it once the new values are visible to readers.
func (c *Cache[R]) Forget(keys iter.Seq[[]byte]) {
	t, mark, freed := c.table.Load(), &entry[R]{}, int64(0)
	for key := range keys {
		for e := t.slot(c.hash(key)).Swap(mark); e != nil; e = e.next {
			freed += e.bytes
		}
	}
	t.used.Add(-freed)
}

// Fit enlarges a full cache, and shrinks one whose memory budget was reduced. A resized cache is empty. The function
// reserve reports whether the cache may use the given total number of bytes. The result outgrown is the previous
// capacity if some rows did not fit, and otherwise 0.
func (c *Cache[R]) Fit(reserve func(bytes int64) bool) (outgrown int64, enlarged bool) {
	t := c.table.Load()
	capacity, rejected := t.capacity, t.rejected.Load()
	if rejected > 0 {
		outgrown, capacity = capacity, 4*capacity
	}
	for !reserve(capacity) && capacity > minCapacity {
		capacity /= 2
	}
	if capacity != t.capacity || rejected > maxRejectedCapacities*capacity {
		c.renew(capacity)
	}
	return outgrown, capacity > t.capacity
}
