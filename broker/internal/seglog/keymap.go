// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"math/bits"
)

// A keyHash stands for a key: 128 bits of a keyed SHA-256, so that no producer
// can make two keys that are taken for one, and chance will not either.
type keyHash [16]byte

// A keyMap knows the latest offset of each key, for as many keys as it has room
// for. It is an open table without deletion. A search passes only keys of a higher rank
// (Amble and Knuth's ordered hashing), so it is short for a missing key in a full table too.
type keyMap struct {
	slots  []keySlot
	keys   int
	limit  int // of keys; one slot at least stays free
	seed   [16]byte
	hash   hash.Hash
	sum    [sha256.Size]byte
	warmed int64 // keeps the loads of warm from being compiled away
}

type keySlot struct {
	key   keyHash
	after int64 // the offset after the key's latest; 0: the slot is free
}

const (
	keySlotBytes = 24
	keptSlots    = 4096 // of the table from one compaction to the next
)

func newKeyMap() *keyMap {
	m := &keyMap{hash: sha256.New()}
	rand.Read(m.seed[:])
	return m
}

// reset empties the map and gives it room for keys, in at most maxBytes of which it fills the share load.
func (m *keyMap) reset(keys, maxBytes int64, load float64) {
	const headroom = 1.35 // where memory allows, the table stays below its load
	n := max(int64(min(headroom*float64(keys)/load, float64(maxBytes/keySlotBytes))), 16)
	if int64(cap(m.slots)) >= n {
		m.slots = m.slots[:n]
		clear(m.slots)
	} else {
		m.slots = make([]keySlot, n)
	}
	m.keys, m.limit = 0, min(max(int(float64(n)*load), 1), int(n)-1)
}

// shrink gives a long table back.
func (m *keyMap) shrink() {
	if cap(m.slots) > keptSlots {
		m.slots = nil
	}
}

// room is how many more keys fit.
func (m *keyMap) room() int { return m.limit - m.keys }

func (m *keyMap) of(key []byte) keyHash {
	m.hash.Reset()
	m.hash.Write(m.seed[:])
	m.hash.Write(key)
	return keyHash(m.hash.Sum(m.sum[:0])[:16])
}

// rank orders the keys that compete for a slot.
func (k *keyHash) rank() uint64 { return binary.LittleEndian.Uint64(k[8:]) }

// home returns the slot at which the search for k begins.
func (m *keyMap) home(k *keyHash) int {
	i, _ := bits.Mul64(binary.LittleEndian.Uint64(k[:]), uint64(len(m.slots)))
	return int(i)
}

// warm loads the first slots of keys into the processor's cache. In a loop this short the misses overlap.
func (m *keyMap) warm(keys []seenKey) {
	var sum int64
	for i := range keys {
		sum += m.slots[m.home(&keys[i].key)].after
	}
	m.warmed = sum
}

// search returns the first slot from i on that is free, has k, or has a key of a lower rank.
func (m *keyMap) search(k *keyHash, i int) int {
	for ; ; i++ {
		if i == len(m.slots) {
			i = 0
		}
		if s := &m.slots[i]; s.after == 0 || s.key.rank() < k.rank() || s.key == *k {
			return i
		}
	}
}

// put notes that k is at offset, which is not below any put before.
func (m *keyMap) put(k keyHash, offset int64) {
	moving := keySlot{k, offset + 1}
	for i := m.home(&k); ; i++ {
		i = m.search(&moving.key, i)
		found := m.slots[i]
		m.slots[i] = moving
		if found.after == 0 {
			m.keys++
			return
		}
		if found.key == moving.key {
			return
		}
		moving = found
	}
}

// latest is the latest offset of k, -1 if it is not known.
func (m *keyMap) latest(k keyHash) int64 {
	if s := &m.slots[m.search(&k, m.home(&k))]; s.key == k {
		return s.after - 1
	}
	return -1
}
