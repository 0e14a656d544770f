// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// However little memory there is for the index of rows that wait, and though the
// retention is long over, each row is given out once, when its time has come.
func TestReleaseGivesOutEachRowOnce(t *testing.T) {
	for _, cache := range []int64{1, 4 << 10, 64 << 10, 1 << 20} {
		t.Run(fmt.Sprintf("cache of %d bytes", cache), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(uint64(cache), 1))
			base := bases(t)
			open := func() *statestore.WindowStore[string, int64] {
				return statestore.OpenWindow("s", serde.String, serde.Int64, statestore.WindowOptions{Size: 10, Retention: 10, UntilReleased: true},
					base, statestore.Options{CacheBytes: cache})
			}
			s := open()
			s.Released(statestore.NoTime)
			var want, got []string
			put := func(from, to int64) {
				for i := range 2000 {
					key, start := fmt.Sprint("k", i, "-", from), from+rnd.Int64N(to-from)
					if err := s.Await(key, start); err != nil {
						t.Fatal(err)
					}
					if ok, err := s.Put(key, start, start, start); !ok || err != nil {
						t.Fatalf("%s at %d: %v, %v", key, start, ok, err)
					}
					want = append(want, fmt.Sprint(key, " ", start))
				}
			}
			release := func(to int64) {
				t.Helper()
				err := s.Release(to, func(key string, start, v, _ int64) error {
					if start > to || v != start {
						t.Errorf("%s at %d is %d at %d", key, start, v, to)
					}
					got = append(got, fmt.Sprint(key, " ", start))
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
				due := 0
				for _, w := range want {
					var key string
					var start int64
					if _, err := fmt.Sscan(w, &key, &start); err != nil {
						t.Fatal(err)
					}
					if start <= to {
						due++
					}
				}
				if len(got) != due {
					t.Fatalf("%d rows are given out at %d, want %d", len(got), to, due)
				}
			}
			put(0, 1000)
			release(-1)
			release(300)
			put(400, 2000)
			release(350)
			release(1200)
			l, err := s.Seal()
			if err == nil {
				err = s.Commit(l, statestore.Header{Kind: s.Kind(), Serdes: s.Serdes(), Format: statestore.Format, Position: 1})
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, gone, _ := l.Times(); gone != 1200 {
				t.Errorf("rows up to %d have expired, want 1200", gone)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = open()
			s.Released(1200)
			release(1201)
			put(5000, 6000)
			release(10_000)
			slices.Sort(want)
			slices.Sort(got)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// waitingWindows returns a store with three windows of so many keys, all in its base.
func waitingWindows(t *testing.T, keys, cache int64, listed bool) (*statestore.WindowStore[int64, int64], *orders) {
	t.Helper()
	base := &orders{countedBase: countedBase{BackingStore: bases(t)}}
	w := statestore.WindowOptions{Size: 10, Retention: 10, UntilReleased: true, Listed: listed}
	s := statestore.OpenWindow("s", serde.Int64, serde.Int64, w, base, statestore.Options{CacheBytes: cache, ApplyBytes: 1})
	s.Released(statestore.NoTime)
	for i := range 3 * keys {
		key, start := i*7919%keys, i/keys*10
		_, err := s.Put(key, start, key+start, start)
		if err = errors.Join(err, s.Await(key, start)); err != nil {
			t.Fatal(err)
		}
		if i%100 == 99 {
			commit(t, s, i)
		}
	}
	base.scans = 0
	return s, base
}

func TestReleaseHasTheOrderOfAScan(t *testing.T) {
	for _, listed := range []bool{false, true} {
		for cache, scanned := range map[int64]bool{128 << 10: true, 4 << 20: false} { // the smaller has the index, but not its sort
			s, base := waitingWindows(t, 1000, cache, listed)
			if _, err := s.Delete(999, 10, 0); err != nil {
				t.Fatal(err)
			}
			var got, want [][3]int64
			err := s.Release(20, func(key, start, v, _ int64) error {
				got = append(got, [3]int64{key, start, v})
				return nil
			})
			for i := range int64(3000) {
				want = append(want, [3]int64{i / 3, i % 3 * 10, i/3 + i%3*10})
			}
			if err != nil || !slices.Equal(got, slices.Delete(want, 2998, 2999)) || base.scans > 0 != scanned {
				t.Errorf("listed %v, cache %d: %d rows by %d scans, %v", listed, cache, len(got), base.scans, err)
			}
		}
	}
}

func TestReleaseReadsRowsTogetherAndGoesOnAfterAFailure(t *testing.T) {
	const keys = 5000
	s, _ := waitingWindows(t, keys, 512<<10, false)
	next, failure := int64(0), errors.New("failure")
	take := func(key, _, v, _ int64) error {
		if key != next || v != key {
			t.Fatalf("key %d has %d, want key %d", key, v, next)
		}
		if next++; next == 100 {
			return failure
		}
		return nil
	}
	if first, second := s.Release(0, take), s.Release(0, take); !errors.Is(first, failure) || second != nil || next != keys {
		t.Fatalf("%d rows, after %v and %v", next, first, second)
	}
	if m := s.Misses(); m.Batched < keys/2 || m.Single > few {
		t.Errorf("the rows were read as %+v", m)
	}
}

func TestReleaseFailsRatherThanSkipDuplicates(t *testing.T) {
	for _, listed := range []bool{false, true} {
		w := statestore.WindowOptions{UntilReleased: true, Duplicates: true, Listed: listed}
		s := statestore.OpenWindow("s", serde.Int64, serde.Int64, w, bases(t), statestore.Options{})
		s.Released(statestore.NoTime)
		for v := range int64(2) {
			_, err := s.Put(1, 0, v, 0)
			if err = errors.Join(err, s.Await(1, 0)); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Release(0, func(_, _, _, _ int64) error { return nil }); err == nil {
			t.Errorf("listed %v: no error", listed)
		}
	}
}

// So many keys are read ahead, from both generations of the shelf. Every third session grows while it waits.
func TestManySessionsAreReleasedOnceAtTheirEnds(t *testing.T) {
	const keys, gap = 20_000, 6000
	for _, step := range []int64{1, 1000} {
		s := statestore.OpenSession("s", serde.Int64, serde.Int64, statestore.SessionOptions{Retention: gap, UntilReleased: true}, bases(t), statestore.Options{CacheBytes: 2 << 20})
		s.Released(statestore.NoTime)
		want, got := map[int64][]int64{}, map[int64][]int64{}
		must := func(_ bool, err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		release := func(to int64) {
			must(true, s.Release(to, func(key, _, end, _, _ int64) error {
				if got[key] = append(got[key], end); end > to || end < to-step && to < keys {
					t.Fatalf("a session that ends at %d is released at %d", end, to)
				}
				return nil
			}))
		}
		for key := range int64(keys) {
			now := key / step * step
			must(true, s.Await(key, now))
			must(s.Put(key, now, now, 1, now))
			want[key] = []int64{now}
			if old := key - gap/2; old >= 0 && old%3 == 0 {
				start := want[old][0]
				must(s.Remove(old, start, start, now))
				must(s.Put(old, start, now, 2, now))
				want[old] = []int64{now}
			}
			release(now - gap)
		}
		release(keys)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("times in steps of %d: %s", step, diff)
		}
	}
}
