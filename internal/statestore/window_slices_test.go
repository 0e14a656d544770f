// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"maps"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// With less memory, the stacks get less deep and then fewer. The results stay the same.
func TestStacksOfSlicesKeepToTheirMemory(t *testing.T) {
	const size, keys, steps = 400, 8, 1000
	type result struct{ key, start int64 }
	for _, tt := range []struct{ cache, grace int64 }{{1 << 20, 0}, {1 << 20, 150}, {96 << 10, 0}, {96 << 10, 50}, {48 << 10, 150}, {16 << 10, 0}} {
		cache := tt.cache
		rnd, merges := testkit.Rand(t), 0
		db, _ := Memory().Open("task")
		base, _ := db.Base("s")
		s := OpenWindow("s", serde.Int64, serde.Int64, WindowOptions{Size: size, Retention: size, Advance: 1, UntilReleased: true, Merge: func(now, a, b any) bool {
			merges++
			*now.(*int64) = *a.(*int64) + *b.(*int64)
			return true
		}}, base, Options{CacheBytes: cache})
		s.Released(NoTime)
		want, got, halvings := map[result]int64{}, map[result]int64{}, 0
		release := func(to int64) {
			if err := s.Release(to, func(key, start, v, _ int64) error { got[result{key, start}] += v; return nil }); err != nil {
				t.Fatal(err)
			}
			if halvings = max(halvings, s.c.stacks.halvings); s.c.stacks.bytes > cache/2 {
				t.Fatalf("the stacks take %d bytes of a cache of %d", s.c.stacks.bytes, cache)
			}
		}
		for now := int64(size); now < size+steps; now++ {
			for key := range int64(keys) {
				first, last := now-size+1, now
				if rnd.IntN(50) == 0 {
					last -= rnd.Int64N(size)
				}
				c, err := s.Slice(key, first, last)
				if err != nil || s.AwaitSlice(key, first, last) != nil {
					t.Fatal(err)
				}
				s.Set(c, now, last)
				for start := first; start <= last; start++ {
					want[result{key, start}] += now
				}
			}
			release(now - size + 1 - tt.grace)
		}
		release(size + steps)
		if !maps.Equal(got, want) || len(s.c.stacks.byKey) > 0 || s.c.stacks.bytes != 0 {
			t.Errorf("cache of %d: %d results, want %d, equal: %v; %d stacks are left", cache, len(got), len(want), maps.Equal(got, want), len(s.c.stacks.byKey))
		}
		if (cache == 1<<20) != (halvings == 0) || cache > 16<<10 && merges > 16*len(want) {
			t.Errorf("cache of %d: %d halvings, %d merges for %d results", cache, halvings, merges, len(want))
		}
	}
}
