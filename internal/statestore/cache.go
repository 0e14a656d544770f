// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/statestore/prefetch"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// A Cell holds the decoded value of one key in a store's cache. This package also calls it an entry. Callers read the
// cell and pass it back to the store that returned it. They must not write to it, except to set Value for
// [KeyValueStore.Update]. It is valid until the next call on the store, which may evict it or reuse it for another key.
//
// It has two promoted fields. OK reports whether the key has a value. Timestamp is the value's timestamp, in ms since
// the Unix epoch.
type Cell[V any] struct {
	cellHead
	Value V // the zero value if not OK
}

// Lent reports whether other code may share the memory of Value. That is so if a serde has decoded the value, or if
// Get, a scan or EachDirty has returned it since it was set. A caller may modify Value in place only if Lent is false,
// and the caller has set the value itself and has not shared it. It must then set the cell again.
func (c *Cell[V]) Lent() bool { return c.state&cellLent != 0 }

// cellHead is a [Cell] without its value. It holds no pointer, so the garbage collector skips the table if the values
// have none either. With a numeric value and a short key, a cell fills one cache line: a lookup costs one CPU cache
// miss for the slot, and one for the cell.
type cellHead struct {
	Timestamp int64 // undefined if not OK
	OK        bool

	state    uint8
	returned bool   // the key was set again after a Drop
	index    uint32 // in its generation
	hash     uint64
	removed  int64          // timestamp of the deletion, if the key was deleted since the last Seal
	vlen     uint32         // bytes of the value when it was last encoded
	klen     uint32         // bytes of the key
	key      [shortKey]byte // the key if it is short, else its chunk and offset in the arena
}

// An entry is a [Cell] without its type parameter. The methods are not on cellHead, because they would be compiled
// again for each instance of Cell.
type entry cellHead

// cellAt returns the cell that begins with e.
func cellAt[V any](e *entry) *Cell[V] { return slab.As[Cell[V]](slab.RefTo(e)) }

func (e *entry) value() slab.Ref { return slab.After(e) }

// lend returns the value, and marks it as shared with the caller.
func (e *entry) lend() slab.Ref {
	e.state |= cellLent
	return e.value()
}

// takeState copies the timestamp and the flags from another entry of the same key.
func (e *entry) takeState(from *entry) {
	e.Timestamp, e.OK, e.state, e.returned = from.Timestamp, from.OK, from.state, from.returned
}

// An entryType is the type of the entries of a generation: an entry that is followed by a value.
type entryType struct{ whole, value *slab.Type }

// bytes returns the memory of an entry with its share of the slots.
func (t entryType) bytes(e *entry) int64 {
	n := t.whole.Size() + 16 + int64(e.vlen)
	if e.klen > shortKey {
		n += int64(e.klen)
	}
	return n
}

// The flags in cellHead.state. The open buffer is the set of changes since the last [Core.Seal].
const (
	cellLoaded  uint8 = 1 << iota // Value, Timestamp and OK are current
	cellDirty                     // changed in the open buffer; such a cell is loaded, and in the young generation
	cellFresh                     // the key had no value when the open buffer began
	cellLoose                     // not in the hash table, and reachable only from the key cache (keycache_loose.go)
	cellFree                      // the loose entry's row was removed: the entry may be reused
	cellLent                      // see Lent
	cellBlind                     // about to be overwritten: the old value has not been read
	cellDropped                   // see [KeyValueStore.Drop]
)

// shortKey is the length up to which a key is stored in its entry.
const shortKey = 16

// A generation is a hash table from encoded keys to cells. A store has two, a young one and an old one. An entry that
// is used moves to the young generation, and the old one shrinks as the young one grows. When the young one fills the
// cache, it becomes the old one. Eviction therefore needs no LRU list and no bookkeeping per access.
type generation struct {
	of     entryType
	slots  []uint64     // a slot is the upper half of the hash, then the entry's index + 1; 0 is free
	chunks []slab.Slice // of chunkLen entries each
	n      int
	first  uint32 // entries before this one were dropped
	used   int    // number of slots in use
	keys   arena
	bytes  int64 // memory of entries, slots, keys and estimated values
	spare  int64 // the highest value that bytes had before a reset; that memory is still allocated
}

const chunkLen = 256

func (t entryType) newGeneration() *generation {
	return &generation{of: t, slots: make([]uint64, 64)}
}

func (g *generation) at(i uint32) *entry {
	return slab.As[entry](g.chunks[i/chunkLen].At(int(i % chunkLen)))
}

func (g *generation) find(hash uint64, key []byte) *entry {
	mask := uint64(len(g.slots) - 1)
	tag := hash >> 32
	for i := hash & mask; ; i = (i + 1) & mask {
		slot := g.slots[i&uint64(len(g.slots)-1)]
		if slot == 0 {
			return nil
		}
		if slot>>32 != tag || uint32(slot) <= g.first {
			continue
		}
		if e := g.at(uint32(slot) - 1); e.hasWords(key) || bytes.Equal(g.key(e), key) {
			return e
		}
	}
}

// hasWords reports whether key has 8 to 16 bytes and equals the entry's key. It compares two words, without a call.
func (e *entry) hasWords(key []byte) bool {
	last := len(key) - 8
	return int(e.klen) == len(key) && uint(last) <= shortKey-8 && [8]byte(e.key[:]) == [8]byte(key) && [8]byte(e.key[last:]) == [8]byte(key[last:])
}

// has reports whether key has a loaded entry.
func (g *generation) has(hash uint64, key []byte) bool {
	e := g.find(hash, key)
	return e != nil && e.state&cellLoaded != 0
}

// key returns the entry's key, valid until reset or removeIf. Callers do not change it.
func (g *generation) key(e *entry) []byte {
	if e.klen <= shortKey {
		return e.key[:e.klen:e.klen]
	}
	return g.keys.at(binary.LittleEndian.Uint32(e.key[:]), binary.LittleEndian.Uint32(e.key[4:]), e.klen)
}

// add adds an entry for a key that has none. vlen is the memory of its value outside the entry.
func (g *generation) add(hash uint64, key []byte, vlen uint32) *entry {
	e := g.addLoose(key, vlen)
	g.link(hash, e)
	return e
}

// addLoose adds an entry that is not in the hash table, so that find does not return it.
func (g *generation) addLoose(key []byte, vlen uint32) *entry {
	if g.n/chunkLen == len(g.chunks) {
		g.chunks = append(g.chunks, g.of.whole.Make(chunkLen))
	}
	index := uint32(g.n)
	g.n++
	e := g.at(index)
	e.klen, e.vlen, e.index, e.state = uint32(len(key)), vlen, index, cellLoose
	if len(key) <= shortKey {
		copy(e.key[:], key)
	} else {
		e.setPlace(g.keys.add(key))
	}
	g.bytes += g.of.bytes(e)
	return e
}

// setPlace records the position of the entry's long key in the arena.
func (e *entry) setPlace(chunk, off uint32) {
	binary.LittleEndian.PutUint32(e.key[:], chunk)
	binary.LittleEndian.PutUint32(e.key[4:], off)
}

// link puts an entry that addLoose has added into the hash table.
func (g *generation) link(hash uint64, e *entry) {
	if g.full() {
		g.fillSlots(2 * len(g.slots))
	}
	e.hash = hash
	e.state &^= cellLoose
	g.used++
	g.put(hash, e.index)
}

// A table with fewer than sparseSlots slots has half the usual load factor. It fits in the CPU cache anyway, so fewer
// collisions matter more than saving memory.
const sparseSlots = 16 << 10

func (g *generation) full() bool {
	if len(g.slots) < sparseSlots {
		return g.used*8 >= len(g.slots)*3
	}
	return g.used*4 >= len(g.slots)*3
}

func (g *generation) put(hash uint64, index uint32) {
	mask := uint64(len(g.slots) - 1)
	i := hash & mask
	for g.slots[i] != 0 {
		i = (i + 1) & mask
	}
	g.slots[i] = hash>>32<<32 | uint64(index+1)
}

// fillSlots rebuilds the hash table with size slots.
func (g *generation) fillSlots(size int) {
	if size == len(g.slots) {
		clear(g.slots)
	} else {
		g.slots = prefetch.Zeros[uint64](size)
	}
	for i := range g.n {
		if e := g.at(uint32(i)); e.state&cellLoose == 0 {
			g.put(e.hash, uint32(i))
		}
	}
}

// dropFirst drops the oldest entries until the generation's memory is at most target, and reports whether any entries
// are left. Slots and long keys are freed only with the whole generation. An emptied chunk goes to the given generation
// for reuse, unless that one already has a spare chunk.
func (g *generation) dropFirst(target int64, heir *generation) bool {
	for ; g.bytes > target && int(g.first) < g.n; g.first++ {
		e := g.at(g.first)
		g.bytes -= g.of.whole.Size() + int64(e.vlen)
		if g.unload(e); g.first%chunkLen == chunkLen-1 {
			if len(heir.chunks) <= heir.n/chunkLen+1 {
				heir.chunks = append(heir.chunks, g.chunks[g.first/chunkLen])
			}
			g.chunks[g.first/chunkLen] = slab.Slice{}
		}
	}
	return int(g.first) < g.n
}

// reset removes all entries and keeps the memory for new ones. Keys that were returned before become
// invalid.
func (g *generation) reset() {
	for i := range (g.n + chunkLen - 1) / chunkLen {
		g.chunks[i].Clear()
	}
	clear(g.slots)
	g.keys.reset()
	g.spare = max(g.spare, g.bytes)
	g.n, g.used, g.bytes = 0, 0, 0
}

// unload drops the value of an entry: the next lookup reads it again.
func (g *generation) unload(e *entry) {
	g.of.value.Clear(e.value())
	e.takeState(&entry{})
}

// An arena stores key bytes in a few large chunks without pointers.
type arena struct {
	chunks [][]byte
	last   int // index of the chunk that is being filled
}

const (
	minArenaChunk = 4 << 10
	maxArenaChunk = 32 << 10
)

func (a *arena) at(chunk, off, n uint32) []byte {
	return a.chunks[chunk][off : off+n : off+n]
}

// add copies a key and returns its position.
func (a *arena) add(key []byte) (chunk, off uint32) {
	for a.last < len(a.chunks) && cap(a.chunks[a.last])-len(a.chunks[a.last]) < len(key) {
		a.last++
	}
	if a.last == len(a.chunks) {
		size := minArenaChunk
		if a.last > 0 {
			size = min(2*cap(a.chunks[a.last-1]), maxArenaChunk)
		}
		a.chunks = append(a.chunks, make([]byte, 0, max(size, len(key))))
	}
	c := a.chunks[a.last]
	a.chunks[a.last] = append(c, key...)
	return uint32(a.last), uint32(len(c))
}

// reset removes all keys and keeps the memory.
func (a *arena) reset() {
	for i := range a.chunks {
		a.chunks[i] = a.chunks[i][:0]
	}
	a.last = 0
}

// rewind returns an empty arena that reuses the memory of a. Adding to it overwrites the keys of a, from the first on.
func (a *arena) rewind() arena {
	b := arena{chunks: slices.Clone(a.chunks[:min(a.last+1, len(a.chunks))])}
	b.reset()
	return b
}
