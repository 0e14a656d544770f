// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"math"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A keyMap maps the hashes of record keys to their latest offset, for compaction. It is an open-addressing table of
// fixed capacity, without deletion. It uses Amble and Knuth's ordered hashing. Part of each key's hash is its rank, and
// colliding keys are stored by descending rank. A search stops at the first lower rank, so it is short even for a
// missing key in a full table.
//
// The map stores no keys, only hashes. A false match is very unlikely: a search compares at most a few dozen hashes,
// each on 96 bits that were not used to choose the slot.
//
// When a later record replaces a key's offset, the map marks the old offset in a bitmap. Compaction can then tell which
// records are superseded without hashing their keys again.
type keyMap struct {
	slots []keySlot
	keys  int
	limit int      // maximum number of keys; at least one slot stays free
	base  int64    // no offset in the map is lower
	marks []uint64 // bitmap of replaced offsets, starting at base; it may not reach the highest offsets
}

type keySlot struct {
	rank  uint64
	more  uint32
	after uint32 // the key's latest offset plus one, relative to base; 0: the slot is free
}

func (s *keySlot) sameKey(other keySlot) bool { return s.rank == other.rank && s.more == other.more }

const (
	keySlotBytes = 16
	marksShare   = 16 // marks take at most 1/marksShare of the memory
)

// reset empties the map and sizes it for the given number of records, within maxBytes. load is the maximum load factor.
func (m *keyMap) reset(records, maxBytes int64, load float64) {
	const headroom = 1.35 // if memory allows, the table stays below its load factor
	words := min(records/64, maxBytes/marksShare/8) + 1
	n := max(int(min(headroom*float64(records)/load, float64((maxBytes-8*words)/keySlotBytes), math.MaxInt32)), 16)
	if m.slots == nil {
		m.slots = make([]keySlot, n)
	} else { // reuse the table of an earlier compaction round, which is large enough
		n = min(n, len(m.slots))
		m.slots = m.slots[:n]
		clear(m.slots)
	}
	m.keys, m.limit, m.marks = 0, min(max(int(float64(n)*load), 1), n-1), make([]uint64, words)
}

// free returns how many more keys fit.
func (m *keyMap) free() int { return m.limit - m.keys }

// admit reports whether a batch with the given number of keys and offset range fits. An empty map admits any batch.
func (m *keyMap) admit(keys int, first, last int64) bool {
	if m.keys == 0 {
		m.base = first
		return true
	}
	return keys <= m.free() && last-m.base < math.MaxUint32
}

// home returns the slot at which the search for k begins.
func (m *keyMap) home(k keyHash) int { return int(uint64(k.home) * uint64(len(m.slots)) >> 32) }

// search returns the first slot from i on that is free, has k's key, or has a key of a lower rank.
func (m *keyMap) search(k keySlot, i int) int {
	for ; ; i++ {
		if i == len(m.slots) {
			i = 0
		}
		if s := &m.slots[i]; s.after == 0 || s.rank < k.rank || s.sameKey(k) {
			return i
		}
	}
}

// put notes that k is at offset.
func (m *keyMap) put(k keyHash, offset int64) {
	moving := keySlot{k.rank, k.more, uint32(offset - m.base + 1)}
	for i := m.home(k); ; i++ {
		i = m.search(moving, i)
		found := m.slots[i]
		m.slots[i] = moving
		if found.after == 0 {
			m.keys++
			return
		}
		if found.sameKey(moving) {
			if at := found.after - 1; int(at/64) < len(m.marks) {
				m.marks[at/64] |= 1 << (at % 64)
			}
			return
		}
		moving = found
	}
}

// latest returns the latest offset of k, or -1 if k is not in the map.
func (m *keyMap) latest(k keyHash) int64 {
	wanted := keySlot{rank: k.rank, more: k.more}
	if s := &m.slots[m.search(wanted, m.home(k))]; s.after != 0 && s.sameKey(wanted) {
		return m.base + int64(s.after) - 1
	}
	return -1
}

// replaced reports whether the record at offset is superseded by a later record with the same key. The second result is
// false if the bitmap does not cover that offset.
func (m *keyMap) replaced(offset int64) (is, known bool) {
	at := uint64(offset - m.base)
	if at/64 >= uint64(len(m.marks)) {
		return false, false
	}
	return m.marks[at/64]&(1<<(at%64)) != 0, true
}

// allReplaced reports whether each offset of a batch is marked.
func (m *keyMap) allReplaced(h *recordbatch.Header) bool {
	for offset := h.BaseOffset; offset < h.NextOffset(); offset++ {
		if is, _ := m.replaced(offset); !is {
			return false
		}
	}
	return true
}
