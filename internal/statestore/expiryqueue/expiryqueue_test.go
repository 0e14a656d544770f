// SPDX-License-Identifier: Apache-2.0

package expiryqueue_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore/expiryqueue"
	"github.com/millrace/millrace/internal/testkit"
)

func TestKeysComeOnceByTimeAndInOrder(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 16) {
		var a expiryqueue.Queue
		rnd, model := rand.New(rand.NewPCG(seed, 1)), map[int64][]string{}
		add := func(n int) {
			for range n {
				time, key := rnd.Int64N(1<<(seed%8))-3, strings.Repeat("k", rnd.IntN(2)*200)+"\x00abcdefghijklmnopqrs"[rnd.IntN(21):]
				a.Add(time, []byte(key))
				model[time] = append(model[time], key)
			}
		}
		for round := 0; round < 200 || len(model) > 0; round++ {
			if round < 200 {
				add(1 + rnd.IntN(60))
			}
			if limit := a.Bytes() / 2; round%50 == 49 {
				from, ok := a.Cut(limit)
				if !ok || model[from] == nil || a.Bytes() > limit {
					t.Fatalf("seed %d: a cut to %d bytes leaves %d, from %d, %v", seed, limit, a.Bytes(), from, ok)
				}
				maps.DeleteFunc(model, func(time int64, _ []string) bool { return time >= from })
				continue
			}
			times, n := slices.Sorted(maps.Keys(model)), 0
			for _, time := range times {
				if n += len(model[time]); a.Count(time) != n || !a.Due(time) || a.Due(times[0]-1) {
					t.Fatalf("seed %d: %d keys up to %d, want %d", seed, a.Count(time), time, n)
				}
			}
			want := slices.Compact(slices.Sorted(slices.Values(model[times[0]])))
			delete(model, times[0])
			var got [][]byte
			a.Take(func([][]byte) {}, func(time int64, key []byte) {
				if time == times[0] {
					got = append(got, key)
				}
			})
			if round < 200 {
				add(3) // which leaves the keys as they are
			}
			if !slices.EqualFunc(got, want, func(g []byte, w string) bool { return string(g) == w }) {
				t.Fatalf("seed %d: time %d has %q, want %q", seed, times[0], got, want)
			}
		}
		if a.Bytes() != 0 {
			t.Errorf("seed %d: an empty agenda has %d bytes", seed, a.Bytes())
		}
	}
}

func TestKeysAreAnnouncedOnceShortlyBeforeTheyAreTaken(t *testing.T) {
	const keys = 3000
	for _, perTime := range []int{1, 20, 1000} {
		var a expiryqueue.Queue
		for _, n := range rand.New(rand.NewPCG(1, 1)).Perm(keys) {
			a.Add(int64(n/perTime), fmt.Append(nil, n))
		}
		pending, announced, calls := map[string]bool{}, 0, 0
		soon := func(some [][]byte) {
			for _, key := range some {
				pending[string(key)] = true
			}
			announced, calls = announced+len(some), calls+1
		}
		for a.Due(keys) {
			a.Take(soon, func(_ int64, key []byte) {
				if !pending[string(key)] || len(pending) > expiryqueue.Ahead {
					t.Fatalf("%d keys of a time: %s is taken after %v", perTime, key, pending)
				}
				delete(pending, string(key))
			})
		}
		if announced != keys || calls > keys/20 {
			t.Errorf("%d keys of a time: %d of %d are announced in %d calls", perTime, announced, keys, calls)
		}
	}
}
