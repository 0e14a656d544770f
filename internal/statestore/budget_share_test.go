// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/state"
)

type numbers = *statestore.KeyValueStore[int64, int64]

// sharing opens n stores with one budget.
func sharing(t *testing.T, n int, o statestore.Options) (all []numbers) {
	for range n {
		s, _ := open(t, state.KeyValue[int64, int64]("s"), o)
		all = append(all, s)
	}
	return all
}

// fill puts so many keys, with a commit after each 500, and returns the memory of the cache.
func fill(t *testing.T, s numbers, keys int64) (cached int64) {
	t.Helper()
	for key := range keys {
		if err := s.Put(key, key, 0); err != nil {
			t.Fatal(err)
		}
		if key%500 == 499 || key == keys-1 {
			commit(t, s, key+1)
		}
	}
	_, cached = s.Bytes()
	return cached
}

func TestLargeStoresGetTheRoomThatSmallOnesLeave(t *testing.T) {
	b := statestore.NewBudget(4 << 20)
	stores := sharing(t, 40, statestore.Options{Budget: b, ApplyBytes: 1})
	for _, small := range stores[2:] {
		fill(t, small, 10)
	}
	fill(t, stores[1], 30_000)
	for _, large := range stores[:2] {
		if cached := fill(t, large, 30_000); cached < b.Layers()/4 || cached > b.Layers()/2 {
			t.Errorf("one of two large stores caches %d bytes of %d", cached, b.Layers())
		}
	}
}

func TestAnIdleStoreGivesBackWhatOthersNeed(t *testing.T) {
	for name, grow := range map[string]func(statestore.Options) (idle interface{ Trim() }){
		"rows by key": func(o statestore.Options) interface{ Trim() } {
			s := sharing(t, 1, o)[0]
			fill(t, s, 30_000)
			return s
		},
		"a shelf": func(o statestore.Options) interface{ Trim() } {
			s, _ := openSessions(t, o)
			for i := range 12_000 {
				if bump(t, s, nil, string(rune(i)), 1); i%500 == 499 {
					commit(t, s, int64(i))
				}
			}
			return s
		},
	} {
		b := statestore.NewBudget(4 << 20)
		o := statestore.Options{Budget: b, ApplyBytes: 1}
		idle := grow(o)
		_, alone := b.Used()
		idle.Trim()
		if _, cached := b.Used(); cached != alone || cached < b.Layers()/3 || b.Crowded() {
			t.Errorf("%s: a store alone has %d bytes, and %d after Trim; crowded: %t", name, alone, cached, b.Crowded())
		}
		others := sharing(t, 2, o)
		for _, s := range others {
			fill(t, s, 30_000)
		}
		before := b.Crowded()
		for range 2 { // a shelf drops one generation at a time
			idle.Trim()
			others[0].Trim()
		}
		if _, cached := b.Used(); !before || b.Crowded() || cached < b.Layers()/2 {
			t.Errorf("%s: crowded: %t before Trim, and %t with %d of %d bytes after it", name, before, b.Crowded(), cached, b.Layers())
		}
	}
}

// An idle store keeps its committed layers until it is flushed. They must not stop the others.
func TestStoresThatGrowInTurnDoNotFillTheBudgetWithBuffers(t *testing.T) {
	testkit.Sequential(t)
	b := statestore.NewBudget(2 << 20)
	for i, s := range sharing(t, 100, statestore.Options{Budget: b}) {
		for key, limit := int64(0), b.Layers()/3/int64(i+1)*3/4; s.Lagging() < limit && key < 8000; key++ {
			if err := s.Put(key, key, 0); err != nil {
				t.Fatal(err)
			}
			if key%20 == 19 {
				commit(t, s, key)
			}
		}
		if b.Full() {
			t.Fatalf("%d stores have %d bytes of layers", i+1, b.Lagging())
		}
	}
}
