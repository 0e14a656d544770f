// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// TestWarmChangesNoResult: the hints are right, wrong, empty and too many, and come while generations rotate.
func TestWarmChangesNoResult(t *testing.T) {
	run := func(warm bool) (results []int64) {
		o := statestore.Options{CacheBytes: 256 << 10, ApplyBytes: 64 << 10}
		counts := statestore.OpenKeyValue("s", serde.String, serde.Int64, bases(t), o)
		windows := statestore.OpenWindow("s", serde.String, serde.Int64, statestore.WindowOptions{}, bases(t), o)
		sessions := statestore.OpenSession("s", serde.String, serde.Int64, statestore.SessionOptions{Gap: sessionGap}, bases(t), o)
		warmers := []statestore.Prefetcher{counts.Prefetcher(), counts.PrefetcherOf(nil, nil), windows.Prefetcher(), sessions.Prefetcher()}
		rnd := rand.New(rand.NewPCG(1, 2))
		for round := range int64(400) {
			keys := make([][]byte, rnd.IntN(100))
			for i := range keys {
				keys[i] = fmt.Appendf(nil, "\x00%d", rnd.IntN(30_000))
			}
			if hints := append([][]byte{nil, {}, []byte("other")}, keys...); warm {
				for _, w := range warmers {
					w(hints, nil)
				}
			}
			for _, k := range keys {
				n, _, _, err := counts.Get(string(k))
				noError(t, err, counts.Put(string(k), n+1, 0))
				c, err := windows.Cell(string(k), 0)
				noError(t, err)
				windows.Set(c, c.Value+1, 0)
				results = append(results, n, c.Value, int64(len(bump(t, sessions, nil, string(k), round))))
			}
			for _, s := range []statestore.Store{counts, windows, sessions} {
				commit(t, s, round)
			}
		}
		return results
	}
	if !slices.Equal(run(false), run(true)) {
		t.Error("the results with hints are others than without")
	}
}

// batchedBase counts the keys that are read together as well.
type batchedBase struct {
	countedBase
	together int
}

func (b *batchedBase) MultiGet(keys [][]byte, each func(int, []byte, bool)) error {
	b.together += len(keys)
	return b.BackingStore.MultiGet(keys, each)
}

type warmedStore struct {
	*statestore.KeyValueStore[string, int]
	warm statestore.Prefetcher
}

// coldStore has the value i under the keys of coldKey(i), all in the base and none in the cache.
func coldStore(t *testing.T, keys int) (warmedStore, *batchedBase) {
	t.Helper()
	base := &batchedBase{countedBase: countedBase{BackingStore: bases(t)}}
	s := statestore.OpenKeyValue("s", serde.String, serde.Int, base, statestore.Options{CacheBytes: 1, ApplyBytes: 1})
	for i := range keys {
		noError(t, s.Put(coldKey(i), i, 0))
	}
	commit(t, s, 1)
	s.Shrink(0)
	return warmedStore{s, s.Prefetcher()}, base
}

func coldKey(i int) string { return fmt.Sprintf("%05d", i) }

// hintAndRead hints at 50 keys from first on, calls between, and reads every so many of them.
func hintAndRead(t *testing.T, s warmedStore, first, every int, between func()) (sum int) {
	t.Helper()
	var hints [][]byte
	for i := range 50 {
		hints = append(hints, []byte(coldKey(first+i)))
	}
	s.warm(hints, nil)
	between()
	for i := first; i < first+50; i += every {
		n, _, _, err := s.Get(coldKey(i))
		noError(t, err)
		sum += n - i
	}
	return sum
}

func TestColdKeysAreReadTogetherIfMostHintsAreRight(t *testing.T) {
	for every, together := range map[int]int{1: 900, 2: 0} {
		s, base := coldStore(t, 1000)
		for first := 0; first < 1000; first += 50 {
			if hintAndRead(t, s, first, every, func() {}) != 0 {
				t.Fatalf("wrong values from key %d on", first)
			}
		}
		if alone := 1000/every - together; base.together != together || base.reads > alone+1 {
			t.Errorf("with 1 of %d hints right, %d keys were read together and %d alone; want %d and %d", every, base.together, base.reads, together, alone)
		}
	}
}

func TestKeyThatChangesAfterItWasReadAheadHasItsNewValue(t *testing.T) {
	s, _ := coldStore(t, 150)
	hintAndRead(t, s, 0, 1, func() {})
	hintAndRead(t, s, 50, 1, func() {})
	if more := hintAndRead(t, s, 100, 1, func() {
		noError(t, s.Put(coldKey(120), 127, 0))
		commit(t, s, 2)
		s.Shrink(0)
	}); more != 7 {
		t.Errorf("the values grew by %d, want 7", more)
	}
}

// A lookup takes the entry that Warm has found for it, if that is its key's and still has the value.
func TestLookupsAfterHintsFindTheirOwnKeys(t *testing.T) {
	s := statestore.OpenKeyValue("s", serde.String, serde.Int, bases(t), statestore.Options{})
	key := func(n int) string { return fmt.Sprintf("%0*d", 4+n%3*7, n) } // in less than a word, in two, and in more
	const keys = 3000
	for n := range keys {
		noError(t, s.Put(key(n), n, 0))
	}
	commit(t, s, 1)
	rnd := rand.New(rand.NewPCG(1, 2))
	warm := s.Prefetcher()
	for range 300 {
		first, hints := rnd.IntN(keys-100), make([][]byte, 1+rnd.IntN(80))
		for i := range hints {
			hints[i] = []byte(key(first + i))
		}
		warm(hints, nil)
		if rnd.IntN(4) == 0 {
			noError(t, s.Put(key(first), -1, 0))
			s.Discard()
		}
		for n := first + 3*rnd.IntN(2); n < first+len(hints); n++ {
			if got, _, _, err := s.Get(key(n)); err != nil || got != n {
				t.Fatalf("key %d has %d: %v", n, got, err)
			}
		}
	}
}

func TestWritesAfterHintsChangeTheirOwnKeys(t *testing.T) {
	s, want := statestore.OpenKeyValue("s", serde.Int, serde.Int, bases(t), statestore.Options{}), make([]int, 3000)
	for n := range want {
		noError(t, s.Put(n, 0, 0))
	}
	commit(t, s, 1)
	rnd, warm := rand.New(rand.NewPCG(1, 2)), s.Prefetcher()
	for round := range 300 {
		first, hints := rnd.IntN(len(want)-100), make([][]byte, 1+rnd.IntN(80))
		for i := range hints {
			hints[i], _ = serde.Int.Append(nil, first+i)
		}
		warm(hints, nil)
		if rnd.IntN(4) == 0 {
			noError(t, s.Put(first, -1, 0))
			s.Discard()
		}
		for n := first + rnd.IntN(3); n < first+len(hints); n++ {
			noError(t, s.Put(n, round, 0))
			want[n] = round
			if got, _, _, err := s.Get(n); err != nil || got != round {
				t.Fatalf("key %d has %d after a Put of %d: %v", n, got, round, err)
			}
		}
		commit(t, s, int64(2+round))
	}
	for n := range want {
		if got, _, _, err := s.Committed().Get(n); err != nil || got != want[n] {
			t.Fatalf("key %d has %d, want %d: %v", n, got, want[n], err)
		}
	}
}
