// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestAFullKeyMapKnowsTheLatestOffsetOfEachKey(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	// Few homes and few ranks: keys collide in both, and searches go round the table's end.
	anyKey := func() keyHash {
		more := random.Uint32N(48)
		return keyHash{rank: random.Uint64N(8), more: more, home: more % 16 * 0x11111111}
	}
	var m keyMap
	for range 50 {
		m.reset(1000, 100*keySlotBytes, 1)
		want := make(map[keyHash]int64)
		for offset := int64(0); m.free() > 0; offset++ {
			k := anyKey()
			m.put(k, offset)
			want[k] = offset + 1
		}
		if m.keys != len(want) {
			t.Fatalf("the map counts %d keys, want %d", m.keys, len(want))
		}
		for range 1000 {
			if k := anyKey(); m.latest(k) != want[k]-1 {
				t.Fatalf("key %x is at %d, want %d", k, m.latest(k), want[k]-1)
			}
		}
	}
}

func TestAKeyMapEndsWhereItsOffsetsWouldOverflow(t *testing.T) {
	const first, last = 1 << 40, 1<<40 + math.MaxUint32 - 1
	var m keyMap
	m.reset(1<<33, 1<<10, 1)
	for _, offset := range []int64{first, last} {
		if !m.admit(1, offset, offset) {
			t.Fatalf("offset %d is refused", offset)
		}
		m.put(keyHash{}, offset)
	}
	if got := m.latest(keyHash{}); got != last || m.admit(1, last+1, last+1) {
		t.Errorf("the key is at %d, or a later offset is admitted", got)
	}
}

func TestKeysThatDifferInLengthOrInOneByteHaveOtherHashes(t *testing.T) {
	h, seen := newKeyHasher(), map[uint64][]byte{}
	for n := range 2 * longKey {
		for at := range n + 1 {
			key := make([]byte, n+1)
			key[at] = 1
			rank := h.of(key[:n]).rank
			if other, ok := seen[rank]; ok {
				t.Fatalf("%x and %x have one hash", key[:n], other)
			}
			seen[rank] = key[:n]
		}
	}
	for rank, key := range seen {
		if h.of(key).rank != rank {
			t.Fatalf("the hash of %x depends on the key before", key)
		}
	}
	if h.of(nil) == newKeyHasher().of(nil) {
		t.Error("the hash has no secret")
	}
}
