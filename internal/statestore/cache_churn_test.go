// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

type churning struct {
	*statestore.KeyValueStore[string, int]
	t *testing.T
}

func openChurning(t *testing.T, o statestore.Options) churning {
	s := churning{statestore.OpenKeyValue("s", serde.String, serde.Int, bases(t), o), t}
	s.ExpectChurn()
	return s
}

func (s churning) add(n int) statestore.Bookmark {
	c, err := s.Cell(numbered(n))
	noError(s.t, err)
	s.Set(c, n, 0)
	return s.Bookmark(c)
}

// pass adds and removes the keys [from, to).
func (s churning) pass(from, to int) {
	for n := from; n < to; n++ {
		s.add(n)
		noError(s.t, s.Delete(numbered(n), 0))
	}
}

func (s churning) changed() (keys []string) {
	noError(s.t, s.EachDirty(func(key string, _ *statestore.Cell[int]) error {
		keys = append(keys, key)
		return nil
	}))
	return keys
}

func TestKeysThatComeAndGoDoNotFillTheOpenBuffer(t *testing.T) {
	testkit.Sequential(t)
	s := openChurning(t, statestore.Options{})
	s.pass(0, 100_000)
	if dirty, cached := s.Bytes(); dirty+cached > 500<<10 || dirty > 300<<10 || cached < 0 {
		t.Errorf("no rows take %d bytes as changes and %d in the cache", dirty, cached)
	}
}

func TestWithoutTheHintEachRemovedKeyIsAChange(t *testing.T) {
	s := churning{statestore.OpenKeyValue("s", serde.String, serde.Int, bases(t), statestore.Options{}), t}
	for n := range 10_000 {
		s.add(n)
		noError(t, s.DropKey(numbered(n), 0))
	}
	if n := len(s.changed()); n != 10_000 {
		t.Errorf("%d keys have changed", n)
	}
}

func TestAKeyThatHasComeBackStaysCached(t *testing.T) {
	s := openChurning(t, statestore.Options{})
	noError(t, s.Put("the last key", 0, 0))
	commit(t, s, 1)
	noError(t, s.Flush())
	s.pass(0, 1)
	s.pass(0, 5000)
	for n := range 5000 {
		s.add(5000 + n)
	}
	for n := range 5000 {
		noError(t, s.Delete(numbered(5000+n), 0))
	}
	commit(t, s, 2)
	for n, want := range []int64{0, 1} {
		before := s.Misses().Single
		if s.add(n); s.Misses().Single-before != want {
			t.Errorf("key %d cost %d reads, want %d", n, s.Misses().Single-before, want)
		}
	}
}

func TestAKeyThatWasRemovedBeforeTheHintDoesNotGetItsValueBack(t *testing.T) {
	s := churning{statestore.OpenKeyValue("s", serde.String, serde.Int, bases(t), statestore.Options{}), t}
	s.add(0)
	commit(t, s, 1)
	noError(t, s.Flush())
	noError(t, s.Delete(numbered(0), 0))
	commit(t, s, 2)
	s.ExpectChurn()
	s.pass(0, 5000)
	if _, _, ok, err := s.Get(numbered(0)); ok || err != nil {
		t.Errorf("the key has a value: %t, %v", ok, err)
	}
}

func TestAStoreWithChurnHasWhatAMapHas(t *testing.T) {
	testkit.Sequential(t)
	for seed, cache := range []int64{0, 1, 64 << 10} {
		rnd := rand.New(rand.NewPCG(uint64(seed), 1))
		s := openChurning(t, statestore.Options{CacheBytes: cache, ApplyBytes: 64 << 10})
		rows, logged, bookmarks := map[string]int{}, map[string]int{}, map[int]statestore.Bookmark{}
		for n := range 60_000 {
			rows[numbered(n)], bookmarks[n] = n, s.add(n)
			old := max(n-100, 0)
			if n%50 == 0 {
				old = max(n-rnd.IntN(9000), 0)
			}
			if c := s.Bookmarked(bookmarks[old]); c != nil && c.OK && c.Value != old {
				t.Fatalf("the bookmark of %d leads to %d", old, c.Value)
			}
			want, has := rows[numbered(old)]
			if got, _, ok, err := s.Get(numbered(old)); got != want || ok != has || err != nil {
				t.Fatalf("at %d key %d has %d, %t, %v", n, old, got, ok, err)
			}
			if !has {
				s.add(old)
			}
			delete(rows, numbered(old))
			noError(t, s.Delete(numbered(old), 0))
			if n%500 == 0 {
				s.First(1, opt.None[string](), opt.None[string](), statestore.Forward).Close()
				if got := maps.Collect(s.All(statestore.Forward).Seq()); !maps.Equal(got, rows) {
					t.Fatalf("at %d a scan has %d rows, want %d", n, len(got), len(rows))
				}
			}
			switch {
			case n%21_000 == 20_999:
				s.Discard()
				rows = maps.Clone(logged)
			case n%7000 == 6999:
				if s.commitTo(logged); !maps.Equal(logged, rows) {
					t.Fatalf("at %d the changelog has %d rows, want %d", n, len(logged), len(rows))
				}
			}
		}
	}
}

func (s churning) commitTo(changelog map[string]int) {
	l, err := s.Seal()
	noError(s.t, err)
	noError(s.t, l.Each(func(c statestore.Change) (err error) {
		if delete(changelog, string(c.Key)); c.Value != nil {
			changelog[string(c.Key)], err = serde.Int.Decode(c.Value)
		}
		return err
	}))
	noError(s.t, s.Commit(l, statestore.Header{}))
}

func TestChangesKeepTheirOrderWhileOthersAreForgotten(t *testing.T) {
	s := openChurning(t, statestore.Options{})
	s.add(0)
	s.add(1)
	commit(t, s, 1)
	s.add(1)
	s.pass(10, 5000)
	s.add(2)
	noError(t, s.Delete(numbered(0), 0))
	s.pass(5000, 10_000)
	if got := s.changed()[:3]; !slices.Equal(got, []string{numbered(1), numbered(2), numbered(0)}) {
		t.Errorf("the first changes are %q", got)
	}
}
