// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

func keysOf(t *testing.T, sc *statestore.Scan[int64, int64]) (keys []int64) {
	t.Helper()
	for key := range sc.Seq() {
		keys = append(keys, key)
	}
	noError(t, sc.Err())
	return keys
}

func TestFirstIsTheBeginningOfRange(t *testing.T) {
	s, _ := open(t, state.KeyValue[int64, int64]("s"), statestore.Options{ApplyBytes: 4 << 10})
	rnd, rows := rand.New(rand.NewPCG(1, 2)), map[int64]bool{}
	const keys = 200
	for step := range int64(20_000) {
		key := rnd.Int64N(keys)
		if rows[key] = rnd.IntN(2) == 0; rows[key] {
			noError(t, s.Put(key, step, 0))
		} else {
			noError(t, s.Delete(key, 0))
		}
		if rnd.IntN(150) == 0 {
			commit(t, s, step)
		}
		from, to := opt.V[int64]{Value: rnd.Int64N(keys), OK: rnd.IntN(3) > 0}, opt.V[int64]{Value: rnd.Int64N(keys), OK: rnd.IntN(3) > 0}
		var want []int64
		for key := range int64(keys) {
			if rows[key] && (!from.OK || key >= from.Value) && (!to.OK || key <= to.Value) {
				want = append(want, key)
			}
		}
		n, order := rnd.IntN(6), statestore.Forward
		if rnd.IntN(2) == 0 {
			order = statestore.Backward
			slices.Reverse(want)
		}
		if got := keysOf(t, s.First(n, from, to, order)); !slices.Equal(got, want[:min(n, len(want))]) {
			t.Fatalf("step %d: the first %d keys from %v to %v are %v, of %v", step, n, from, to, got, want)
		}
	}
}

func TestAScanSeesAllChangesAfterTheCacheWasRenewed(t *testing.T) {
	s, _ := open(t, state.KeyValue[int64, int64]("s"), statestore.Options{CacheBytes: 256 << 10})
	var want []int64
	for key := range int64(100) {
		want = append(want, key)
		noError(t, s.Put(key, key, 0))
	}
	for round := range int64(100) {
		if got := keysOf(t, s.All(statestore.Forward)); !slices.Equal(got, want) {
			t.Fatalf("round %d: the keys are %v", round, got)
		}
		for n := range int64(500) {
			_, _, _, err := s.Get(1000 + 500*round + n)
			noError(t, err)
		}
	}
}

func TestFirstCopiesFewOfManyChanges(t *testing.T) {
	for _, order := range []statestore.Order{statestore.Forward, statestore.Backward} {
		s, _ := open(t, state.KeyValue[int64, int64]("s"), statestore.Options{})
		const keys = 5000
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for key := range int64(keys) {
			noError(t, s.Put(key, key, 0))
			keysOf(t, s.First(1, opt.None[int64](), opt.None[int64](), order))
		}
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / keys; each > 5000 {
			t.Errorf("order %v: a scan allocates %d bytes", order, each)
		}
	}
}

func TestReadingAQueueInPartsCopiesEachChangeOnce(t *testing.T) {
	s, _ := open(t, state.KeyValue[int64, int64]("s"), statestore.Options{})
	const keys, part = 20_000, 100
	for key := range int64(keys) {
		noError(t, s.Put(key, key, 0))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for from := int64(0); from < keys; from += part {
		if got := keysOf(t, s.First(part, opt.Some(from), opt.None[int64](), statestore.Forward)); len(got) != part || got[0] != from {
			t.Fatalf("from %d on the keys are %v", from, got)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / keys; each > 700 {
		t.Errorf("a key costs %d bytes", each)
	}
}
