// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// loadedBase counts the loads of a base as well.
type loadedBase struct {
	countedBase
	loads int
}

func (b *loadedBase) Load(w *statestore.Writes, h statestore.Header) error {
	b.loads++
	b.puts += w.Len()
	return b.BackingStore.Load(w, h)
}

func TestKeysThatFitAreWrittenOnceHoweverOftenTheyChange(t *testing.T) {
	const keys, limit = 1000, 128 << 10
	base := &loadedBase{countedBase: countedBase{BackingStore: bases(t)}}
	s := statestore.OpenKeyValue("s", serde.Int, serde.Int, base, statestore.Options{ApplyBytes: limit, CacheBytes: 1})
	rnd, want := rand.New(rand.NewPCG(1, 2)), map[int]int{}
	for position := range int64(300) {
		for range rnd.IntN(400) {
			key := rnd.IntN(keys)
			n, _, _, err := s.Get(key)
			if n != want[key] {
				t.Fatalf("commit %d: key %d has %d, want %d", position, key, n, want[key])
			}
			want[key]++
			noError(t, err, s.Put(key, n+1, 0))
		}
		commit(t, s, position)
		if s.Lagging() > limit {
			t.Fatalf("commit %d: %d bytes wait for the base", position, s.Lagging())
		}
	}
	noError(t, s.Flush())
	if base.puts != keys || s.Lagging() != 0 || s.Unflushed() != 0 {
		t.Errorf("the base got %d rows of %d keys; %d bytes wait, %d are not durable", base.puts, keys, s.Lagging(), s.Unflushed())
	}
}

// deletesBase counts the deletions that a base gets.
type deletesBase struct {
	statestore.BackingStore
	deletes int
}

func (b *deletesBase) Apply(w *statestore.Writes, h statestore.Header) error {
	for _, one := range w.List() {
		if one.Delete {
			b.deletes++
		}
	}
	return b.BackingStore.Apply(w, h)
}

func TestOnlyKeysThatTheBaseHasAreDeletedThere(t *testing.T) {
	base := &deletesBase{BackingStore: bases(t)}
	s := statestore.OpenKeyValue("s", serde.String, serde.Int, base, statestore.Options{})
	position := int64(0)
	change := func(set bool, keys ...string) {
		for _, key := range keys {
			c, err := s.Cell(key)
			if noError(t, err); set {
				s.Set(c, 1, 0)
			} else {
				s.Unset(c, 0)
			}
		}
		position++
		commit(t, s, position)
	}
	change(true, "old", "back")
	noError(t, s.Flush())
	change(false, "back")
	change(true, "old", "back", "brief")
	change(false, "old", "back", "brief")
	noError(t, s.Flush())
	if n := base.BackingStore.(statestore.Counted).About(); base.deletes != 2 || n != 0 {
		t.Errorf("after %d deletions the base has %d keys, want 2 and none", base.deletes, n)
	}
}

func TestManyChangesAreLoadedAndExpiredRowsRemoved(t *testing.T) {
	const minute, rows = 60_000, 100
	base := &loadedBase{countedBase: countedBase{BackingStore: bases(t)}}
	s := statestore.OpenWindow("s", serde.Int, serde.String, statestore.WindowOptions{Retention: minute}, base, statestore.Options{ApplyBytes: 1})
	for round := range int64(3) {
		for key := range rows {
			_, err := s.Put(key, 10*minute*round, strings.Repeat("v", 10_000), 0)
			noError(t, err)
		}
		commit(t, s, round)
	}
	const marks = 1
	if n := base.BackingStore.(statestore.Counted).About(); base.loads != 3 || n != rows+marks {
		t.Errorf("after %d loads the base has %d entries, want 3 loads and the last %d rows", base.loads, n, rows)
	}
	if h, _, err := base.Header(); h.Position != 2 || err != nil {
		t.Errorf("the base is at %d, %v; want 2", h.Position, err)
	}
}

func TestStoresShareTheRoomForWhatWaitsForTheirBases(t *testing.T) {
	b := statestore.NewBudget(6 << 20)
	var stores []*statestore.KeyValueStore[int, string]
	for range 8 {
		stores = append(stores, statestore.OpenKeyValue("s", serde.Int, serde.String, bases(t), statestore.Options{Budget: b}))
	}
	key := 0
	fill := func(busy int) (most int64) {
		for position := range int64(800) {
			s := stores[int(position)%busy]
			for range 10 {
				key++
				noError(t, s.Put(key, strings.Repeat("v", 500), 0))
			}
			commit(t, s, position)
			dirty, _ := b.Used()
			if most = max(most, dirty); b.CommitSoon() {
				t.Fatalf("a commit is asked for, though all of %d bytes are committed", dirty)
			}
		}
		return most
	}
	if most := fill(1); most < b.Layers()/4 || most > b.Layers()/3 {
		t.Errorf("one busy store kept up to %d bytes, want nearly a third of %d", most, b.Layers())
	}
	if most := fill(len(stores)); most > b.Layers()/3*2 {
		t.Errorf("all stores kept up to %d bytes of %d", most, b.Layers())
	}
}

func TestAStoreThatReadsItsBaseWritesLargerTables(t *testing.T) {
	writes := func(read bool) int {
		b := statestore.NewBudget(12 << 20)
		base := &loadedBase{countedBase: countedBase{BackingStore: bases(t)}}
		s := statestore.OpenKeyValue("s", serde.Int, serde.String, base, statestore.Options{Budget: b})
		rnd := rand.New(rand.NewPCG(1, 2))
		for position := range int64(400) {
			for range 100 {
				key := rnd.IntN(1 << 30)
				if read {
					_, _, _, err := s.Get(key)
					noError(t, err)
				}
				noError(t, s.Put(key, strings.Repeat("v", 1000), 0))
			}
			if commit(t, s, position); b.CommitSoon() || b.Lagging() > b.Layers()/3*2 {
				t.Fatalf("%d of %d bytes wait for the base", b.Lagging(), b.Layers())
			}
		}
		return base.loads
	}
	if reading, blind := writes(true), writes(false); 3*reading > 2*blind {
		t.Errorf("%d tables with reads, %d without", reading, blind)
	}
}

func TestEstimateOfRowsIncludesThoseThatWaitForTheBase(t *testing.T) {
	const keys = 30_000
	s, _ := open(t, state.KeyValue[int, int]("s"), statestore.Options{})
	for round := range 3 { // each changes the keys before, and adds as many
		for key := range keys / 3 * (round + 1) {
			noError(t, s.Put(key, round, 0))
		}
		commit(t, s, int64(round))
		if round == 0 {
			noError(t, s.Flush())
		}
	}
	if n, err := s.Raw().About(); n < keys*9/10 || n > keys*11/10 || err != nil {
		t.Errorf("About = %d, %v; want about %d", n, err, keys)
	}
}

func TestKeysThatFitTheCacheAreReadOnce(t *testing.T) {
	const keys = 5000
	base := &countedBase{BackingStore: bases(t)}
	s := statestore.OpenKeyValue("s", serde.Int, serde.Int, base, statestore.Options{CacheBytes: 90 * keys})
	noError(t, s.Put(2*keys, 0, 0)) // the others are below it, and so looked for
	commit(t, s, 1)
	noError(t, s.Flush())
	read := func(from, to int) int {
		was := base.reads
		for key := from; key < to; key++ {
			_, _, _, err := s.Get(key)
			noError(t, err)
		}
		return base.reads - was
	}
	read(0, keys)
	if n := read(0, keys); n > 0 {
		t.Errorf("%d of %d keys were read again", n, keys)
	}
	read(keys, keys*3/2)
	if n := read(keys*3/4, keys); n > 0 {
		t.Errorf("%d keys were read again, though older ones could have made room", n)
	}
	if _, cached := s.Bytes(); cached > 91*keys {
		t.Errorf("%d bytes are cached with a limit of %d", cached, 90*keys)
	}
}

func TestScansOfTheOpenBufferSeeKeysAddedBetweenThem(t *testing.T) {
	s, _ := open(t, state.KeyValue[uint32, int]("s"), statestore.Options{})
	rnd, want := rand.New(rand.NewPCG(1, 2)), map[uint32]bool{}
	for range 300 {
		key := rnd.Uint32N(500)
		want[key] = true
		noError(t, s.Put(key, 0, 0))
		sc, n, last := s.All(statestore.Forward), 0, uint32(0)
		for ; sc.Next(); n++ {
			if !want[sc.Key()] || n > 0 && sc.Key() <= last {
				t.Fatalf("key %d follows %d", sc.Key(), last)
			}
			last = sc.Key()
		}
		if noError(t, sc.Err()); n != len(want) {
			t.Fatalf("the scan has %d keys, want %d", n, len(want))
		}
	}
}

// A key that the cache lacks is not looked for in layers whose keys are all in the cache. Here the base has an older
// value of each key, and keys leave the cache in every way while layers are merged and written.
func TestAKeyThatLeavesTheCacheIsFoundInItsBuffer(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 12) {
		rnd, want := rand.New(rand.NewPCG(seed, 1)), map[int]int{}
		o := statestore.Options{CacheBytes: []int64{0, 100 << 10, 250 << 10}[seed%3], ApplyBytes: []int64{0, 200 << 10}[seed%2]}
		s := statestore.OpenKeyValue("s", serde.Int, serde.Int, bases(t), o)
		for round := range 60 {
			keys, drops := []int{30, 300, 4000}[rnd.IntN(3)], rnd.IntN(5) == 0
			for range rnd.IntN(2 * keys) {
				key := rnd.IntN(keys)
				c, err := s.Cell(key)
				if noError(t, err); c.Value != want[key] {
					t.Fatalf("seed %d, round %d: key %d has %d, want %d", seed, round, key, c.Value, want[key])
				}
				if drops {
					s.Drop(c, 0)
					delete(want, key)
				} else if rnd.IntN(2) == 0 {
					want[key]++
					s.Set(c, want[key], 0)
				}
			}
			commit(t, s, int64(round))
			switch rnd.IntN(12) {
			case 0:
				noError(t, s.Flush())
			case 1:
				s.Shrink(rnd.Int64N(100 << 10))
			case 2:
				noError(t, s.Put(rnd.IntN(30), -1, 0))
				s.Discard()
			}
		}
	}
}

func TestBuffersOfExpiredRowsAreFreedAtOnce(t *testing.T) {
	const live, size = 5, 10_000
	o, base := statestore.WindowOptions{Size: 1, Retention: live, Duplicates: true}, bases(t)
	s := statestore.OpenWindow("s", serde.String, serde.Bytes, o, base, statestore.Options{})
	for at := range int64(100) {
		_, err := s.Put("k", at, make([]byte, size), at)
		noError(t, err)
		commit(t, s, at)
		sc, rows := s.FetchAll(0, at, statestore.Forward), int64(0)
		for sc.Next() {
			rows++
		}
		if noError(t, sc.Err()); rows != min(at+1, live) || s.Lagging() > (live+1)*size {
			t.Fatalf("at %d there are %d rows, and %d bytes wait for the base", at, rows, s.Lagging())
		}
	}
	s.Observe(1000) // all rows expire, and only the time is left
	commit(t, s, 100)
	if s.Lagging() > size || s.Unflushed() < 100*size {
		t.Errorf("%d bytes wait for the base, and a crash would replay %d", s.Lagging(), s.Unflushed())
	}
	noError(t, s.Close())
	h, _, err := base.Header()
	s = statestore.OpenWindow("s", serde.String, serde.Bytes, o, base, statestore.Options{})
	if noError(t, err); h.Position != 100 || s.ObservedTime() != 1000 {
		t.Errorf("the base stands at offset %d and time %d, want 100 and 1000", h.Position, s.ObservedTime())
	}
}

// inspectedBase shows what is applied to a function first.
type inspectedBase struct {
	statestore.BackingStore
	inspect func(*statestore.Writes)
}

func (b inspectedBase) Apply(w *statestore.Writes, h statestore.Header) error {
	b.inspect(w)
	return b.BackingStore.Apply(w, h)
}

func TestABaseOfAProgramSeesTheWritesOfAStoreLikeAnyOthers(t *testing.T) {
	var want statestore.Writes
	want.Put([]byte("a"), []byte("\x00\x00\x00\x00\x00\x00\x00\x02new"))
	want.Delete([]byte("b"))
	want.Put([]byte("own"), []byte("row"))
	calls := 0
	s := statestore.OpenKeyValue("s", serde.String, serde.String, inspectedBase{bases(t), func(w *statestore.Writes) {
		calls++
		w.Put([]byte("own"), []byte("row"))
		spare := *w
		for _, got := range [][]statestore.Write{slices.Collect(w.All()), w.List(), w.List(), slices.Collect(w.All())} {
			if diff := cmp.Diff(want.List(), got); diff != "" {
				t.Errorf("writes (-want +got):\n%s", diff)
			}
		}
		if spare.Len() != want.Len() || w.Len() != want.Len() || w.Bytes() != want.Bytes() {
			t.Errorf("%d and %d writes of %d bytes, want %d of %d", spare.Len(), w.Len(), w.Bytes(), want.Len(), want.Bytes())
		}
		if spare.Reset(); spare.Len() != 0 {
			t.Errorf("%d writes after Reset", spare.Len())
		}
	}}, statestore.Options{})
	noError(t, s.Put("a", "old", 1), s.Delete("b", 1))
	commit(t, s, 1)
	noError(t, s.Put("a", "new", 2))
	commit(t, s, 2)
	if noError(t, s.Flush()); calls != 1 {
		t.Errorf("the base was written %d times, want once", calls)
	}
}
