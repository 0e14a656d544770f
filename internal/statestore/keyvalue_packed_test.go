// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

func encodedKey(n int64) []byte {
	key, _ := serde.Int64.Append(nil, mixedKey(n))
	return key
}

// viewed checks what the packed view says of the keys below a number, and returns the share that it knows. It gets the others.
func (p *packing) viewed(below int64) float64 {
	p.t.Helper()
	told := 0
	for n := range below {
		got, timestamp, ok, known := p.store.Raw().Packed(encodedKey(n))
		if want, has := p.rows[n]; known && (string(got) != want || ok != has || ok && timestamp != n) {
			p.t.Fatalf("key %d has %q at %d, %v, want %q", n, got, timestamp, ok, want)
		}
		if known {
			told++
		} else {
			_, _, _, _ = p.store.Raw().Get(encodedKey(n))
		}
	}
	return float64(told) / float64(below)
}

func TestAPackedViewKnowsTheRowsThatHaveNotChanged(t *testing.T) {
	p := packingOf(t, 10_000)
	p.put(10_000, "only in a layer")
	commit(t, p.store, 2)
	if p.viewed(20_000) > 0 || p.store.PackView(math.MaxInt64) || p.viewed(20_000) < 1 {
		t.Fatal("one call does not take the view from no row to all")
	}
	for round := range int64(20) {
		p.put(round, strings.Repeat("long", 2000))
		delete(p.rows, 100+round)
		noError(t, p.store.Delete(mixedKey(100+round), 0))
		for n := range int64(100) {
			p.put(9000+100*round+n, "changed or new")
		}
		commit(t, p.store, 3+round)
		p.viewed(20_000)
		if p.store.PackView(math.MaxInt64); p.viewed(10_000) < 0.9 {
			t.Fatalf("round %d: the view knows %.2f of the rows", round, p.viewed(10_000))
		}
	}
	noError(t, p.store.Close())
	if p.viewed(10_000) > 0 {
		t.Error("a closed store has a packed view")
	}
}

func TestAViewThatWasPackedWithOneRowIsPackedWithMany(t *testing.T) {
	p := packingOf(t, 1)
	p.store.PackView(math.MaxInt64)
	for n := range int64(10_000) {
		p.put(n, "later")
	}
	commit(t, p.store, 2)
	if p.store.PackView(math.MaxInt64); p.viewed(10_000) < 1 {
		t.Errorf("the view knows %.2f of the rows", p.viewed(10_000))
	}
}

func TestAViewIsNotPackedAnewForFewReaders(t *testing.T) {
	p := packingOf(t, 10_000)
	p.store.PackView(math.MaxInt64)
	for n := range int64(5000) {
		p.put(n, "changed")
	}
	commit(t, p.store, 2)
	for _, want := range []float64{0, 1} {
		p.store.PackView(math.MaxInt64)
		if known := p.viewed(5000); known != want {
			t.Errorf("the view knows %.2f of the changed rows, want %v", known, want)
		}
	}
}

func TestAScanThatEndsEarlyDelaysTheNextOnlyByItsCost(t *testing.T) {
	const keys = 40_000
	p := openPacking(t, serde.String, statestore.Options{CacheBytes: 8 << 20, ApplyBytes: 20 << 10}, keys)
	p.store.PackView(20 * keys) // the first rows show that all take more
	if known := p.viewed(keys / 40); known > 0 {
		t.Fatalf("the view knows %.2f of the rows without room for them", known)
	}
	if p.store.PackView(math.MaxInt64); p.viewed(keys) < 1 {
		t.Error("with room the view is not packed")
	}
}

func TestAViewIsNotPackedWithoutRoomOrAfterAFailure(t *testing.T) {
	large, limited, failing := packingOf(t, 30_000), packingOf(t, 10_000), packingOf(t, 10_000)
	failing.scanErr = errors.New("bad block")
	for p, most := range map[*packing]int64{large: math.MaxInt64, limited: 400 << 10, failing: math.MaxInt64} {
		more := p.store.PackView(most)
		if _, cached := p.store.Bytes(); more || cached > 0 || p.viewed(10_000) > 0 {
			t.Errorf("%d rows within %d bytes: the view takes %d", len(p.rows), most, cached)
		}
	}
}

func TestAPackedViewTakesTheRoomOfAReservation(t *testing.T) {
	p := packingOf(t, 12_000)
	p.store.PackView(math.MaxInt64)
	if p.store.Reserve(packingCache/2) || !p.store.Reserve(packingCache/4) {
		t.Error("the reservations do not fit to the room beside the view")
	}
}

// packedEarly returns a store that was asked to pack its first keys. A scan of its base fails.
func packedEarly(t *testing.T, o statestore.Options, keys int64) *packing {
	p := openPacking(t, serde.String, o, 0)
	if p.scanErr = errors.New("scanned"); !p.store.PackEarly() {
		t.Fatal("an empty store does not pack early")
	}
	for n := range keys {
		if p.put(n, fmt.Sprintf("%020d", n)); n%500 == 0 {
			commit(t, p.store, 2+n)
		}
	}
	commit(t, p.store, 2+keys)
	return p
}

func TestRowsThatArePackedEarlyNeedNoScan(t *testing.T) {
	p := packedEarly(t, statestore.Options{CacheBytes: packingCache, ApplyBytes: 20 << 10}, 10_000)
	p.put(1, "changed")
	delete(p.rows, 2)
	noError(t, p.store.Delete(mixedKey(2), 0))
	commit(t, p.store, 20_000)
	if p.viewed(20_000) > 0 || p.store.PackView(math.MaxInt64) || p.viewed(20_000) < 1 {
		t.Fatal("one call does not take the view from no row to all")
	}
	p.put(3, "changed later")
	commit(t, p.store, 20_001)
	noError(t, p.store.Flush())
	if known := p.viewed(10_000); known < 0.99 || known == 1 {
		t.Errorf("after one change the view knows %v of the rows", known)
	}
	if !p.store.Reserve(packingCache/4) || p.viewed(10_000) == 0 || !p.store.Reserve(packingCache) || p.viewed(10_000) > 0 {
		t.Error("the rows do not stay beside a small reservation, and go for a large one")
	}
}

func TestEarlyRowsThatWereDroppedAreNotScannedUnasked(t *testing.T) {
	p := packedEarly(t, statestore.Options{}, 100)
	p.put(0, strings.Repeat("too long to pack", 1000))
	commit(t, p.store, 200)
	noError(t, p.store.Flush())
	if p.scanErr = nil; p.store.PackView(math.MaxInt64) || p.viewed(100) > 0 {
		t.Error("the view has rows")
	}
}

func TestOnlyAnEmptyStorePacksEarly(t *testing.T) {
	if packingOf(t, 1).store.PackEarly() {
		t.Error("a store with a row packs early")
	}
}

func TestEarlyRowsThatDoNotFitLeaveTheirMemoryToOthers(t *testing.T) {
	keptBeside := func(keys int64) int64 {
		o := statestore.Options{Budget: statestore.NewBudget(4 * packingCache)}
		p := openPacking(t, serde.String, o, 0)
		p.store.PackEarly()
		for n := range keys {
			if p.put(n, fmt.Sprintf("%020d", n)); n%100 == 0 {
				commit(t, p.store, 2+n)
				p.store.Shrink(0)
			}
		}
		commit(t, p.store, 2+keys)
		noError(t, p.store.Flush())
		p.store.Shrink(0)
		other := statestore.OpenKeyValue("other", serde.Int64, serde.Int64, bases(t), o)
		fill(t, other, 50_000)
		_, cached := other.Bytes()
		return cached
	}
	if few, many := keptBeside(1), keptBeside(50_000); many < few*3/4 {
		t.Errorf("another store keeps %d bytes, and %d beside a store of one row", many, few)
	}
}

func TestARestoreEndsAPackedView(t *testing.T) {
	p := openPacking(t, serde.String, statestore.Options{RestoreBytes: 1 << 10}, 1000)
	p.store.PackView(math.MaxInt64)
	p.rows[0] = strings.Repeat("restored", 20) // enough to wait in a layer
	log := []statestore.Change{{Key: encodedKey(0), Value: []byte(p.rows[0])}}
	noError(t, p.store.Restore(log, statestore.Header{Position: 2}), p.store.Restored())
	p.viewed(1000)
}

func TestReadersOfAPackedViewSeeEachCommit(t *testing.T) {
	const keys = 300_000 // more than one call packs
	p := openPacking(t, serde.String, statestore.Options{CacheBytes: 32 << 20}, keys)
	var committed atomic.Int64 // rounds; each changes the key of its number
	var readers sync.WaitGroup
	readers.Go(func() {
		for n := int64(0); n < 50; n = committed.Load() {
			if got, _, _, known := p.store.Raw().Packed(encodedKey(n)); n > 0 && known && string(got) != strconv.FormatInt(n, 10) {
				t.Errorf("key %d has %q after its commit", n, got)
				return
			}
		}
	})
	calls := 0
	for round := int64(1); round <= 50; round++ {
		if p.store.PackView(math.MaxInt64) {
			calls++
		}
		p.put(round, strconv.FormatInt(round, 10))
		commit(t, p.store, 1+round)
		committed.Store(round)
	}
	readers.Wait()
	if known := p.viewed(keys); calls != 1 || known < 0.99 {
		t.Errorf("%d calls have asked for more, and the view knows %.2f of the rows", calls, known)
	}
}
