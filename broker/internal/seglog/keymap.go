// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"math"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A keyMap knows the latest offset of each key, for as many keys as it has room
// for. It is an open table without deletion. A search passes only keys of a higher rank
// (Amble and Knuth's ordered hashing), so it is short for a missing key in a full table too.
//
// A key is compared with some tens of others at most, by 96 bits that have no part in the choice of its slot.
//
// The map also marks each offset that it replaces. So the records that it has learnt are judged without their keys.
type keyMap struct {
	slots []keySlot
	keys  int
	limit int      // of keys; one slot at least stays free
	base  int64    // no offset in the map is lower
	marks []uint64 // a bit for each of the first offsets from base on
}

type keySlot struct {
	rank  uint64
	more  uint32
	after uint32 // the offset after the key's latest, counted from base; 0: the slot is free
}

func (s *keySlot) sameKey(other keySlot) bool { return s.rank == other.rank && s.more == other.more }

const (
	keySlotBytes = 16
	marksShare   = 16 // they take one in so many bytes at most
)

// reset empties the map and gives it room for so many records, in at most maxBytes. It fills the share load of its table.
func (m *keyMap) reset(records, maxBytes int64, load float64) {
	const headroom = 1.35 // where memory allows, the table stays below its load
	words := min(records/64, maxBytes/marksShare/8) + 1
	n := max(int(min(headroom*float64(records)/load, float64((maxBytes-8*words)/keySlotBytes), math.MaxInt32)), 16)
	if m.slots == nil {
		m.slots = make([]keySlot, n)
	} else { // of an earlier round, which had more records before it
		n = min(n, len(m.slots))
		m.slots = m.slots[:n]
		clear(m.slots)
	}
	m.keys, m.limit, m.marks = 0, min(max(int(float64(n)*load), 1), n-1), make([]uint64, words)
}

// room is how many more keys fit.
func (m *keyMap) room() int { return m.limit - m.keys }

// admit reports whether a batch with so many keys, between two offsets, may be put. An empty map admits any.
func (m *keyMap) admit(keys int, first, last int64) bool {
	if m.keys == 0 {
		m.base = first
		return true
	}
	return keys <= m.room() && last-m.base < math.MaxUint32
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

// latest is the latest offset of k, -1 if it is not known.
func (m *keyMap) latest(k keyHash) int64 {
	wanted := keySlot{rank: k.rank, more: k.more}
	if s := &m.slots[m.search(wanted, m.home(k))]; s.after != 0 && s.sameKey(wanted) {
		return m.base + int64(s.after) - 1
	}
	return -1
}

// replaced reports whether the record that was put at offset has a later one of its key, if the marks reach it.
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
