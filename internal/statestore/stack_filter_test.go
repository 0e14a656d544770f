// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// A filtered is a store of mixed keys with a small cache, and its own base. Key number n has the value n.
type filtered struct {
	countedBase
	t     *testing.T
	store *statestore.KeyValueStore[int64, int64]

	estimate   int64 // of About; 0: the truth
	asked      int
	prefetched int
	scanErr    error
	unknown    int64 // number of the last key that was missed; negative
}

const filteredCache = 256 << 10

func openFiltered(t *testing.T, keys int64) *filtered {
	t.Helper()
	f := &filtered{countedBase: countedBase{BackingStore: bases(t)}, t: t}
	f.store = statestore.OpenKeyValue("s", serde.Int64, serde.Int64, f, statestore.Options{CacheBytes: filteredCache, ApplyBytes: 1, RestoreBytes: 1 << 10})
	f.put(0, keys)
	return f
}

func (f *filtered) About() int64 {
	if f.asked++; f.estimate > 0 {
		return f.estimate
	}
	return f.BackingStore.(statestore.Counted).About()
}

func (f *filtered) Iterate(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	if lower != nil && f.scanErr != nil {
		return nil, f.scanErr
	}
	return f.BackingStore.Iterate(lower, upper, o)
}

func (f *filtered) MultiGet(keys [][]byte, each func(i int, value []byte, ok bool)) error {
	f.prefetched += len(keys)
	return f.BackingStore.MultiGet(keys, each)
}

func mixedKey(n int64) int64 { return n * 0x1e3779b97f4a7c15 }

func (f *filtered) put(from, to int64) {
	f.t.Helper()
	for n := from; n < to; n++ {
		if err := f.store.Put(mixedKey(n), n, 0); err != nil {
			f.t.Fatal(err)
		}
	}
	commit(f.t, f.store, to)
}

func (f *filtered) find(from, to int64) {
	f.t.Helper()
	for n := from; n < to; n++ {
		if got, _, ok, err := f.store.Get(mixedKey(n)); got != n || !ok || err != nil {
			f.t.Fatalf("key %d has %d, %v, %v", n, got, ok, err)
		}
	}
}

// miss looks for so many keys that were never put, and returns how many of them were looked for in the base.
func (f *filtered) miss(keys int) int {
	f.t.Helper()
	before := f.reads
	for range keys {
		f.unknown--
		if _, _, ok, err := f.store.Get(mixedKey(f.unknown)); ok || err != nil {
			f.t.Fatalf("key %d is found: %v", f.unknown, err)
		}
	}
	return f.reads - before
}

// wantFilter checks that a filter is complete after so many misses.
func (f *filtered) wantFilter(after int) {
	f.t.Helper()
	f.miss(after)
	before := f.store.Misses().Filtered
	if reads, spared := f.miss(2000), f.store.Misses().Filtered-before; reads > 200 || spared < 1800 {
		f.t.Errorf("%d of 2000 new keys are looked for in the base, and %d count as filtered", reads, spared)
	}
}

func TestNewKeysAreNotLookedForInALargeBase(t *testing.T) {
	f := openFiltered(t, 20_000)
	for keys := int64(20_000); keys < 21_200; keys += 100 { // before, during and after the scan
		f.miss(256)
		f.put(keys, keys+100)
		f.find(0, keys+100)
	}
	f.wantFilter(0)
	if _, cached := f.store.Bytes(); cached < filteredCache*3/4 || cached > filteredCache*5/4 {
		t.Errorf("cache and filter take %d bytes, want about %d", cached, filteredCache)
	}
	f.store.Shrink(0)
	if _, cached := f.store.Bytes(); cached != 0 {
		t.Errorf("Shrink leaves %d bytes", cached)
	}
}

func TestRestoredKeysAreFoundBehindAFilter(t *testing.T) {
	for _, keys := range []int64{1, 1000} { // loaded at the end of the restore, and on the way
		f := openFiltered(t, 20_000)
		f.wantFilter(3000)
		var log []statestore.Change
		for n := int64(20_000); n < 20_000+keys; n++ {
			log = append(log, statestore.Change{Key: binary.BigEndian.AppendUint64(nil, uint64(mixedKey(n))), Value: binary.BigEndian.AppendUint64(nil, uint64(n))})
		}
		noError(t, f.store.Restore(log, statestore.Header{Position: 30_000}), f.store.Restored(), f.store.Flush())
		f.find(0, 20_000+keys)
	}
}

func TestAFilterFullOfRemovedKeysIsMadeAnew(t *testing.T) {
	testkit.Sequential(t)
	f := openFiltered(t, 20_000)
	f.wantFilter(3000)
	f.put(20_000, 350_000)
	for n := range int64(330_000) {
		if err := f.store.Delete(mixedKey(n), 0); err != nil {
			t.Fatal(err)
		}
	}
	commit(t, f.store, 350_001)
	f.wantFilter(4000)
	f.find(330_000, 350_000)
}

func TestAFilterGrowsBeyondALowEstimate(t *testing.T) {
	f := openFiltered(t, 300_000)
	f.estimate = 17_000
	f.store = statestore.OpenKeyValue("s", serde.Int64, serde.Int64, f, statestore.Options{})
	f.wantFilter(65_000)
}

func TestAFilterThatSparesNothingIsDropped(t *testing.T) {
	f := openFiltered(t, 20_000)
	f.wantFilter(3000)
	for range 14 {
		f.find(0, 20_000)
	}
	if reads := f.miss(100); reads < 90 {
		t.Errorf("only %d of 100 new keys are looked for in the base", reads)
	}
}

func TestABaseTooLargeForAFilterIsSeldomAskedForItsSize(t *testing.T) {
	f := openFiltered(t, 20_000)
	f.estimate = 1e6
	if reads := f.miss(20_000); reads < 19_900 || f.asked != 1 {
		t.Errorf("20000 new keys cost %d reads and %d estimates, want one estimate and no filter", reads, f.asked)
	}
}

func TestAScanThatFailsHidesNoKey(t *testing.T) {
	f := openFiltered(t, 20_000)
	f.scanErr = errors.New("input/output error")
	f.miss(5000)
	f.find(0, 20_000)
	f.scanErr = nil
	f.wantFilter(6000)
}

func TestPrefetchAsksTheFilter(t *testing.T) {
	f := openFiltered(t, 20_000)
	f.wantFilter(3000)
	keys := make([]int64, 200)
	for i := range keys {
		keys[i] = mixedKey(19_900 + int64(i))
	}
	if err := f.store.Prefetch(keys); err != nil || f.prefetched < 100 || f.prefetched > 110 {
		t.Errorf("of 100 known and 100 new keys, %d are read: %v", f.prefetched, err)
	}
}

// firstWrite looks for so many new keys in an empty store, and then writes 20,000 rows. A scan of the base would fail.
func firstWrite(t *testing.T, lookups int) *filtered {
	f := openFiltered(t, 0)
	f.scanErr = errors.New("no scan")
	f.miss(lookups)
	f.put(0, 20_000)
	return f
}

func TestAFirstWriteAfterManyLookupsGivesAFilterWithoutAScan(t *testing.T) {
	f := firstWrite(t, 3000)
	f.wantFilter(0)
	f.put(20_000, 40_000)
	f.wantFilter(0)
	f.find(0, 40_000)
}

func TestAFirstWriteLeavesNoFilterThatNobodyAsks(t *testing.T) {
	few, unused := firstWrite(t, 100), firstWrite(t, 3000)
	unused.put(20_000, 40_000)
	for _, f := range []*filtered{few, unused} {
		if f.miss(100); f.store.Misses().Filtered > 0 {
			t.Errorf("a filter has answered: %+v", f.store.Misses())
		}
	}
}

func TestOnlyAnEmptyBaseGetsAFilterWithoutAScan(t *testing.T) {
	f := openFiltered(t, 0)
	f.miss(3000)
	f.put(0, 100)
	f.put(100, 20_000)
	f.miss(10_000) // their entries evict the others
	f.find(0, 20_000)
	f.store = statestore.OpenKeyValue("s", serde.Int64, serde.Int64, f, statestore.Options{CacheBytes: filteredCache, ApplyBytes: 1})
	for n := range int64(3000) { // above all keys
		if _, _, ok, err := f.store.Get(-1 - n); ok || err != nil {
			t.Fatal(ok, err)
		}
	}
	f.put(20_000, 40_000)
	f.find(0, 40_000)
}
