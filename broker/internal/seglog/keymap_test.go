// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"math/rand/v2"
	"testing"
)

func TestAFullKeyMapKnowsTheLatestOffsetOfEachKey(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	// Few homes and few ranks: keys collide in both, and searches go round the table's end.
	anyKey := func() keyHash {
		return keyHash{0: byte(random.IntN(3)), 7: byte(random.IntN(16) * 17), 8: byte(random.IntN(8))}
	}
	m := newKeyMap()
	for range 50 {
		m.reset(1000, 100*keySlotBytes, 1)
		want := make(map[keyHash]int64)
		for offset := int64(0); m.room() > 0; offset++ {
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
