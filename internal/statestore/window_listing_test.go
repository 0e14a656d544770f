// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

func TestAStoreListsItsRowsOnceItIsFetchedOften(t *testing.T) {
	for name, c := range map[string]struct {
		fetches, gets, puts int
		listed              bool
	}{
		"with each record":   {100, 100, 100, true},
		"and never changed":  {100, 0, 0, true},
		"a few times":        {20, 0, 20, false},
		"among many lookups": {100, 5000, 0, false},
		"among many changes": {100, 0, 5000, false},
	} {
		f := openFetchingWith(t, statestore.WindowOptions{}, 1, map[string]int64{"k": 3})
		for range c.fetches {
			f.newest("k", 2)
		}
		for range c.gets {
			_, _, _, err := f.Get("other", 0)
			noError(t, err)
		}
		for at := range int64(c.puts) {
			_, err := f.Put("other", at, []byte("v"), at)
			noError(t, err)
		}
		commit(t, f, 2)
		if f.newest("k", 2); (f.newest("k", 2) == 0) != c.listed {
			t.Errorf("fetched %s: listed is not %t", name, c.listed)
		}
	}
}

func TestARowThatWasDiscardedBeforeTheListingIsStillRemovedFromTheChangelog(t *testing.T) {
	s := openWindow(t, statestore.WindowOptions{})
	put(t, s, "k", 1, true)
	commit(t, s, 1)
	put(t, s, "k", 5, true)
	_, err := s.Seal() // its records may have reached the changelog
	noError(t, err)
	s.Discard()
	for range 100 {
		noError(t, s.Fetch("k", 0, 9, statestore.Forward).Close())
	}
	commit(t, s, 2)
	put(t, s, "k", 5, true)
	_, err = s.Delete("k", 5, 5)
	noError(t, err)
	l, err := s.Seal()
	noError(t, err)
	tombstones := 0
	noError(t, l.Each(func(c statestore.Change) error {
		if c.Value == nil {
			tombstones++
		}
		return nil
	}))
	if tombstones != 1 {
		t.Errorf("%d tombstones", tombstones)
	}
}

func TestRowsAreReleasedOnceAcrossTheListing(t *testing.T) {
	s := openWindow(t, statestore.WindowOptions{Size: 10, Retention: 10, UntilReleased: true})
	s.Released(statestore.NoTime)
	var next int64
	for start := range int64(300) {
		put(t, s, "k", start, true)
		noError(t, s.Await("k", start))
		noError(t, s.Fetch("k", start-5, start, statestore.Forward).Close())
		noError(t, s.Release(start-50, func(_ string, start int64, _ string, _ int64) error {
			if next++; start != next-1 {
				t.Fatalf("row %d is released in place of %d", start, next-1)
			}
			return nil
		}))
		if start%30 == 0 {
			commit(t, s, start)
		}
	}
	if next != 250 {
		t.Errorf("%d rows are released", next)
	}
}

func TestWhatWasCachedBeforeTheListingHidesNoChange(t *testing.T) {
	s := openWindow(t, statestore.WindowOptions{})
	put(t, s, "k", 1, true)
	for range 100 {
		_, _, _, err := s.Get("k", 5)
		noError(t, err, s.Fetch("k", 0, 9, statestore.Forward).Close())
	}
	commit(t, s, 1)
	for _, start := range []int64{5, 0} {
		put(t, s, "k", start, true)
		for range 2 {
			if v, _, _, err := s.Get("k", start); err != nil || v != fmt.Sprint("k", start) {
				t.Errorf("row %d is %q, %v", start, v, err)
			}
			commit(t, s, 2)
		}
	}
}
