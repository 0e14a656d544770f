// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// openVersions opens a versioned store. save commits it, which writes all rows to the bases.
func openVersions(t *testing.T, latest, past statestore.BackingStore) (s *statestore.VersionedStore[int, int], save func()) {
	t.Helper()
	o := statestore.Options{ApplyBytes: 1}
	rows := statestore.OpenKeyValue("s", serde.Int, serde.Int, latest, o)
	history := statestore.DefinitionOf(state.Versions[int, int]("s", time.Hour)).Past(nil).Open(past, o)
	return statestore.VersionsIn[int, int](statestore.CoreOf(rows), history, nil), func() {
		commit(t, rows, 1)
		commitCore(t, history, 1)
	}
}

// Changes come out of order. Deletions and restarts are rare, so that most lookups are of a time after the last one.
func TestEachTimeHasTheValueOfTheLastChangeBeforeIt(t *testing.T) {
	t.Run("few values back", func(t *testing.T) { lookUpVersions(t, 30, 1) })
	t.Run("many values back, which the history then lists", func(t *testing.T) { lookUpVersions(t, 300, 30) })
}

// lookUpVersions changes and asks for times up to back ms ago. It restarts the store after one of so many commits.
func lookUpVersions(t *testing.T, back, commits int) {
	rnd, latest, past := rand.New(rand.NewPCG(1, 2)), bases(t), bases(t)
	s, save := openVersions(t, latest, past)
	model := map[int]map[int64]opt.V[int]{}
	for now := 1000; now < 20_000; now++ {
		pick := func() (key int, at int64) { return now/(back*4/3) + rnd.IntN(4), int64(now - rnd.IntN(back)) }
		key, at := pick()
		if model[key] == nil {
			model[key] = map[int64]opt.V[int]{}
		}
		model[key][at] = opt.V[int]{Value: now, OK: rnd.IntN(25) > 0}
		_, err := s.Write(key, model[key][at], at)
		if noError(t, err); rnd.IntN(60) == 0 {
			if save(); rnd.IntN(commits) == 0 {
				s, save = openVersions(t, latest, past)
			}
		}
		key, at = pick()
		want := statestore.Version[int]{To: statestore.Latest}
		for time, v := range model[key] {
			if time > at {
				want.To = min(want.To, time)
			} else if time > want.From {
				want.From, want.Value = time, v.Value
			}
		}
		if got, ok, err := s.GetAsOf(key, at); err != nil || ok != model[key][want.From].OK || ok && got != want {
			t.Fatalf("at %d key %d has %v, %v, %v; its changes are %v", at, key, got, ok, err, model[key])
		}
		if changed, err := s.ChangedAfter(key, at); err != nil || changed != (want.To < statestore.Latest) {
			t.Fatalf("key %d has changed after %d: %v, %v; its changes are %v", key, at, changed, err, model[key])
		}
	}
}

func TestRecentVersionsAreFoundWithoutAScan(t *testing.T) {
	past := &orders{countedBase: countedBase{BackingStore: bases(t)}}
	s, save := openVersions(t, bases(t), past)
	for at := range 300 {
		_, _, err := s.Put(2*(at%100), at, int64(at))
		noError(t, err)
	}
	save()
	for i := range 200 * 6 {
		key, at := i%200, i/200*50
		if _, ok, err := s.GetAsOf(key, int64(at)); err != nil || ok != (key%2 == 0 && at >= key/2) {
			t.Fatalf("key %d has a value at %d: %v, %v", key, at, ok, err)
		}
	}
	if past.scans > 1 { // for the last key of the base
		t.Errorf("%d scans", past.scans)
	}
}

func TestOldVersionsThatAreOftenAskedForAreFoundWithoutAScan(t *testing.T) {
	past := &orders{countedBase: countedBase{BackingStore: bases(t)}}
	s, save := openVersions(t, bases(t), past)
	var scans [10]int
	for at := range 1000 {
		_, _, err := s.Put(1, at, int64(at))
		before := past.scans
		if v, ok, err2 := s.GetAsOf(1, int64(at/2)); err != nil || err2 != nil || !ok || v.Value != at/2 {
			t.Fatalf("the value at %d is %v, %t: %v, %v", at/2, v, ok, err, err2)
		}
		if scans[at/100] += past.scans - before; at%10 == 0 {
			save()
		}
	}
	if scans[0] < 50 || scans[9] > 0 {
		t.Errorf("scans per 100 lookups: %v", scans)
	}
}
