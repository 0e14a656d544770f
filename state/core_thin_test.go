// SPDX-License-Identifier: Apache-2.0

package state_test

import (
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// visit takes a record of each of n keys from first on into their sessions, 100 per ms from at on, and returns the reads of the base.
func visit(t *testing.T, s *state.SessionStore[string, int64], b *countedBase, first, n int, at int64) int {
	t.Helper()
	began := b.reads
	for i := range n {
		if bump(t, s, nil, strconv.Itoa(first+i), at+int64(i/100)); i%100 == 99 {
			commit(t, s, at+int64(i))
		}
	}
	return b.reads - began
}

// shelfKeys have one session each, and fill most of a shelf of shelfBytes.
const shelfKeys, shelfBytes = 6000, 1 << 20

func TestKeysThatFitTheShelfStayOnIt(t *testing.T) {
	s, b := openSessions(t, state.Options{CacheBytes: shelfBytes, ApplyBytes: 1})
	visit(t, s, b, 0, shelfKeys, 0)
	if _, cached := s.Bytes(); cached < shelfBytes*3/4 || cached > shelfBytes {
		t.Fatalf("the keys take %d bytes of %d", cached, shelfBytes)
	}
	for round := range int64(3) {
		if reads := visit(t, s, b, 0, shelfKeys, 100+100*round); reads > 0 {
			t.Errorf("round %d has read the base %d times", round, reads)
		}
	}
}

func TestAFullShelfKeepsTheKeysWithTheNewestRows(t *testing.T) {
	s, b := openSessions(t, state.Options{CacheBytes: shelfBytes, ApplyBytes: 1})
	visit(t, s, b, 0, shelfKeys, 0)
	visit(t, s, b, 0, 500, 100)
	visit(t, s, b, shelfKeys, shelfKeys/4, 200)
	if _, cached := s.Bytes(); cached > shelfBytes*7/8 {
		t.Errorf("%d bytes of %d are cached after the shelf was full", cached, shelfBytes)
	}
	if reads := visit(t, s, b, 0, 500, 300); reads > 0 {
		t.Errorf("the keys that came first and again cost %d reads", reads)
	}
	if reads := visit(t, s, b, 500, 500, 400); reads < 400 {
		t.Errorf("the keys with the oldest rows cost only %d reads", reads)
	}
}

// roundKeys take turns, one per ms. A shelf of shelfBytes holds about twenty rounds of their rows.
const roundKeys = 500

// rounds puts 200 rounds of rows. Before each row it looks for those of its key in the last back(at) rounds, and after each
// round it calls after. It returns the lookups that the shelf has not answered.
func rounds(t *testing.T, w state.WindowOptions, back func(at int64) int64, after func(s *state.WindowStore[int64, int64], at int64)) int64 {
	t.Helper()
	s := state.OpenWindow("s", serde.Int64, serde.Int64, w, bases(t), state.Options{CacheBytes: shelfBytes, ApplyBytes: 1})
	if w.UntilReleased {
		s.Released(state.NoTime)
	}
	for at := range int64(200 * roundKeys) {
		rows, err := s.AppendRows(nil, at%roundKeys, at-back(at)*roundKeys, at)
		if want := min(back(at), at/roundKeys); err != nil || int64(len(rows)) != want {
			t.Fatalf("at %d the key has %d rows, %v; want %d", at, len(rows), err, want)
		}
		_, err = s.Put(at%roundKeys, at, at, at)
		if noError(t, err); at%roundKeys == roundKeys-1 {
			after(s, at)
			commit(t, s, at)
		}
	}
	return s.Misses().Single
}

func TestAFullShelfDropsTheRowsThatLookupsHavePassed(t *testing.T) {
	testkit.Sequential(t)
	for name, back := range map[string]func(int64) int64{
		"in order":            func(int64) int64 { return 2 },
		"every seventh late":  func(at int64) int64 { return 2 + 6*(at%7/6) },
		"one very late":       func(at int64) int64 { return max(2, map[int64]int64{100 * roundKeys: 90}[at]) },
		"late in some rounds": func(at int64) int64 { return 2 + 6*(at/roundKeys%10/9) },
	} {
		misses := rounds(t, state.WindowOptions{Duplicates: true}, back, func(*state.WindowStore[int64, int64], int64) {})
		if misses > 2*roundKeys {
			t.Errorf("%s: %d lookups were not answered from memory", name, misses)
		}
	}
}

func TestAJoinBufferGivesTheRoomOfPassedRowsToNewOnes(t *testing.T) {
	const keys, rounds, rowBytes = 100, 200, 40
	for _, commits := range []bool{false, true} {
		s := state.OpenWindow("s", serde.Int64, serde.Int64, state.WindowOptions{Duplicates: true}, bases(t), state.Options{})
		put := func(key, at int64) {
			_, err := s.Put(key, at, at, at)
			noError(t, err)
		}
		want := func(key, from int64, n int) {
			t.Helper()
			if rows, err := s.AppendRows(nil, key, from, keys*rounds); err != nil || len(rows) != n {
				t.Fatalf("key %d has %d rows from %d on, %v; want %d", key, len(rows), from, err, n)
			}
		}
		for at := range int64(keys * rounds) {
			want(at%keys, at-2*keys, min(2, int(at/keys)))
			if put(at%keys, at); commits && at%1000 == 499 {
				commit(t, s, at)
			}
		}
		if _, cached := s.Bytes(); cached > keys*rounds*rowBytes/4 || s.Misses().Single > 0 {
			t.Errorf("the cache has %d bytes, and has missed %+v", cached, s.Misses())
		}
		for at := range int64(10) { // older than the rows that would make room
			put(2, at)
		}
		want(1, 0, rounds)
		want(2, 0, rounds+10)
	}
}

func TestAFullShelfKeepsTheRowsThatWaitForRelease(t *testing.T) {
	testkit.Sequential(t)
	w, back := state.WindowOptions{Listed: true, UntilReleased: true}, func(int64) int64 { return 2 }
	released := 0
	misses := rounds(t, w, back, func(s *state.WindowStore[int64, int64], at int64) {
		for key := range int64(roundKeys) {
			noError(t, s.Await(key, at+1-roundKeys+key))
		}
		noError(t, s.Release(at-8*roundKeys, func(_, _, _, _ int64) error { released++; return nil }))
	})
	if misses > few || released != 192*roundKeys {
		t.Errorf("%d rows were released, and %d lookups not answered from memory", released, misses)
	}
}

func TestRowsOfTheOpenLayerAreFoundAfterAFullShelfHasDroppedThem(t *testing.T) {
	const keys = 20
	for n := int64(keys); n < 60*keys; n += keys { // at some n the shelf has just been full for the first time
		s := state.OpenWindow("s", serde.Int64, serde.Int64, state.WindowOptions{Duplicates: true}, bases(t), state.Options{CacheBytes: 32 << 10})
		for at := range n {
			_, err := s.AppendRows(nil, at%keys, at-keys, at)
			noError(t, err)
			_, err = s.Put(at%keys, at, at, at)
			if noError(t, err); at == 0 {
				commit(t, s, at)
			}
		}
		if rows, err := s.AppendRows(nil, 1, 0, n); err != nil || int64(len(rows)) != n/keys {
			t.Fatalf("the key has %d rows, %v; want %d", len(rows), err, n/keys)
		}
	}
}
