// SPDX-License-Identifier: Apache-2.0

// Package pack is a hash table of short encoded rows. The rows are stored contiguously without pointers, with an
// overhead of 14 to 19 bytes each.
package pack

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/statestore/prefetch"
)

const (
	// RowBytes is the typical overhead of a row.
	RowBytes = headLen + 12
	// LongestRow is the maximum size of key and value together.
	LongestRow = chunkLen/8 - headLen

	chunkLen  = 32 << 10
	maxChunks = 1<<32/chunkLen - 1 // a position has 32 bits
	headLen   = 4                  // two uint16: bytes of the key, and of the value
	removed   = 1 << 15            // flag in the key's length
)

// A Table maps keys to values. Its methods take the key's hash, computed with the seed passed to [New]. Concurrent
// reads are safe while no goroutine writes.
type Table struct {
	seed   *keyhash.Seed
	slots  []uint64 // open addressing; a slot is the upper half of the hash, then the row's position + 1; 0 is free
	n      int
	chunks []chunk
	tail   int // the chunk that takes new rows
	holes  int // bytes of removed rows in all chunks
}

// A chunk holds rows. Each row is a head with two lengths, followed by the key and the value.
type chunk struct {
	data  []byte
	holes int // bytes of removed rows
}

// New returns an empty table.
func New(seed *keyhash.Seed) *Table {
	return &Table{seed: seed, slots: make([]uint64, 64), chunks: []chunk{{data: make([]byte, 0, chunkLen)}}}
}

// Len returns the number of rows, or 0 if t is nil.
func (t *Table) Len() int {
	if t == nil {
		return 0
	}
	return t.n
}

// Bytes returns the table's memory, or 0 if t is nil.
func (t *Table) Bytes() int64 {
	if t == nil {
		return 0
	}
	return int64(len(t.chunks))*chunkLen + int64(len(t.slots))*8
}

// Get returns the value of key, which is valid until the next change.
func (t *Table) Get(hash uint64, key []byte) ([]byte, bool) {
	_, row := t.find(hash, key)
	if row == nil {
		return nil, false
	}
	return row[headLen+len(key):], true
}

// Put sets key to value. If the row is too long, or would take the table beyond limit bytes, it removes the key and returns false.
func (t *Table) Put(hash uint64, key, value []byte, limit int64) bool {
	size := headLen + len(key) + len(value)
	if i, row := t.find(hash, key); len(row) == size {
		copy(row[headLen+len(key):], value)
		return true
	} else if row != nil {
		t.remove(i, row)
	}
	if size > headLen+LongestRow || !t.roomForSlot(limit) || !t.roomForRow(size, limit) {
		return false
	}
	c := &t.chunks[t.tail]
	t.link(slotOf(hash, t.tail, len(c.data)))
	c.data = binary.LittleEndian.AppendUint32(c.data, uint32(len(key)|len(value)<<16))
	c.data = append(append(c.data, key...), value...)
	t.n++
	return true
}

// Delete removes key.
func (t *Table) Delete(hash uint64, key []byte) {
	if i, row := t.find(hash, key); row != nil {
		t.remove(i, row)
	}
}

// Prefetch prefetches the slots and rows of hashes, and returns how many of them probably have a row.
func (t *Table) Prefetch(hashes []uint64) (found int) {
	for _, hash := range hashes {
		prefetch.Value(&t.slots[t.home(hash)])
	}
	usual := len(t.chunks) * chunkLen / (t.n + 1)
	for _, hash := range hashes {
		i := t.home(hash)
		for t.slots[i] != 0 && t.slots[i]>>32 != hash>>32 {
			i = t.after(i)
		}
		if t.slots[i] != 0 {
			rest := t.from(t.slots[i])
			prefetch.Text(rest[:min(usual, len(rest))])
			found++
		}
	}
	return found
}

func slotOf(hash uint64, chunk, offset int) uint64 {
	return hash>>32<<32 | (uint64(chunk)*chunkLen + uint64(offset) + 1)
}

// home returns the slot at which the search for a hash begins. The argument may also be the content of a slot.
func (t *Table) home(hash uint64) int { return int(hash >> 32 * uint64(len(t.slots)) >> 32) }

func (t *Table) after(i int) int {
	if i+1 == len(t.slots) {
		return 0
	}
	return i + 1
}

// from returns the bytes from the row of a slot to the end of its chunk.
func (t *Table) from(slot uint64) []byte {
	place := uint32(slot) - 1
	return t.chunks[place/chunkLen].data[place%chunkLen:]
}

// first returns the row with which data begins, and its key.
func first(data []byte) (row, key []byte) {
	head := binary.LittleEndian.Uint32(data)
	value := headLen + head&(removed-1)
	end := value + head>>16
	return data[:end:end], data[headLen:value]
}

// find returns the slot and the row of key. row is nil if there is none.
func (t *Table) find(hash uint64, key []byte) (slot int, row []byte) {
	for i := t.home(hash); t.slots[i] != 0; i = t.after(i) {
		if t.slots[i]>>32 != hash>>32 {
			continue
		}
		if row, its := first(t.from(t.slots[i])); bytes.Equal(its, key) {
			return i, row
		}
	}
	return 0, nil
}

func (t *Table) link(slot uint64) {
	i := t.home(slot)
	for t.slots[i] != 0 {
		i = t.after(i)
	}
	t.slots[i] = slot
}

// remove marks a row as removed, and frees its slot. It reinserts the following slots, so that no probe stops at the
// gap.
func (t *Table) remove(slot int, row []byte) {
	row[1] |= removed >> 8
	t.chunks[(uint32(t.slots[slot])-1)/chunkLen].holes += len(row)
	t.holes += len(row)
	t.n--
	t.slots[slot] = 0
	for i := t.after(slot); t.slots[i] != 0; i = t.after(i) {
		moved := t.slots[i]
		t.slots[i] = 0
		t.link(moved)
	}
}

// roomForSlot grows the slots by half if four fifths are used.
func (t *Table) roomForSlot(limit int64) bool {
	if t.n < len(t.slots)/5*4 {
		return true
	}
	old := t.slots
	if t.Bytes()+int64(len(old))/2*8 > limit {
		return false
	}
	t.slots = prefetch.Zeros[uint64](len(old) + len(old)/2)
	for _, slot := range old {
		if slot != 0 {
			t.link(slot)
		}
	}
	return true
}

// roomForRow makes sure that the tail chunk has size bytes left. It reuses the holes of removed rows only once they
// make up a quarter of the memory, or an eighth if the table is at its limit. Closing holes moves rows, and waiting
// keeps that to a few rows per insertion on average.
func (t *Table) roomForRow(size int, limit int64) bool {
	if len(t.chunks[t.tail].data)+size <= chunkLen {
		return true
	}
	full, usual := t.Bytes()+chunkLen > limit || len(t.chunks) == maxChunks, t.holes/len(t.chunks)
	switch {
	case usual >= chunkLen/4 || full && usual >= chunkLen/8:
		for t.chunks[t.tail].holes < usual {
			t.tail = (t.tail + 1) % len(t.chunks)
		}
		t.closeHoles(t.tail)
	case full:
		return false
	default:
		t.tail, t.chunks = len(t.chunks), append(t.chunks, chunk{data: make([]byte, 0, chunkLen)})
	}
	return true
}

// closeHoles moves the rows of a chunk together.
func (t *Table) closeHoles(index int) {
	c := &t.chunks[index]
	kept := c.data[:0]
	for at := 0; at < len(c.data); {
		row, key := first(c.data[at:])
		if row[1]&(removed>>8) == 0 {
			hash := t.seed.Sum(key)
			i := t.home(hash)
			for t.slots[i] != slotOf(hash, index, at) {
				i = t.after(i)
			}
			t.slots[i] = slotOf(hash, index, len(kept))
			kept = append(kept, row...)
		}
		at += len(row)
	}
	t.holes -= c.holes
	*c = chunk{data: kept}
}
