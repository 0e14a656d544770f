// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestHeadsLeadASearchToTheSamePlace(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		stems := []string{"", "k", "a stem of some length", "a stem of some length\x00\x00\x00\x00\x00\x00\x00\x00\x00"}
		key := func(stems []string) string {
			b := []byte(stems[rnd.IntN(len(stems))])
			for range rnd.IntN(12) {
				b = append(b, "\x00\x01\xff"[rnd.IntN(3)])
			}
			return string(b)
		}
		keys, l := make([]string, 40+rnd.IntN(400)), &Layer{}
		for i := range keys {
			keys[i] = key(stems[round%len(stems):])
		}
		keys[0] = "\x00" // as that of the marks
		slices.Sort(keys)
		keys = slices.Compact(keys)
		for _, k := range keys {
			l.recs, l.data = append(l.recs, layerRec{off: len(l.data), klen: uint32(len(k))}), append(l.data, k...)
		}
		for range 500 {
			k := key(stems)
			if rnd.IntN(3) == 0 {
				k = keys[rnd.IntN(len(keys))]
			}
			if want, _ := slices.BinarySearch(keys, k); l.seek([]byte(k)) != want {
				t.Fatalf("%q is found at %d, want %d, in %q", k, l.seek([]byte(k)), want, keys)
			}
		}
		if l.heads.made.Load() == nil {
			t.Fatalf("a layer of %d keys has no heads", len(keys))
		}
	}
}

func TestHeadsLeaveFewKeysToCompare(t *testing.T) {
	_, l := filled(t, 20_000)
	l.makeHeads()
	for i := range 20_000 {
		if lo, hi := l.narrow(fmt.Append(nil, i)); hi-lo > 2*keysPerHead {
			t.Fatalf("key %d lies somewhere from %d to %d", i, lo, hi)
		}
	}
}

func TestLookupsMakeNoHeadsWhereATableComes(t *testing.T) {
	s, l := filled(t, 20_000)
	for i := range 1000 {
		if key := l.key(i); l.find(s.c.hash(key), key) != i {
			t.Fatalf("key %d is not found", i)
		}
	}
	if l.index.slots.Load() == nil || l.heads.made.Load() != nil {
		t.Errorf("table: %t, heads: %t", l.index.slots.Load() != nil, l.heads.made.Load() != nil)
	}
}

func TestLayersAreMergedEarlyIfScansSpendMoreOnThem(t *testing.T) {
	for scans, want := range map[int]int{0: 6, 5: 6, 500: 2} {
		s, l := filled(t, 20_000)
		for commit := range 6 {
			if err := s.Commit(l, Header{}); err != nil {
				t.Fatal(err)
			}
			for i := range 100 {
				_ = s.Put(fmt.Sprint(i), commit, 0)
			}
			for range scans {
				_ = s.Prefix([]byte("77"), Forward).Close()
			}
			l, _ = s.Seal()
		}
		if s.c.committed != want {
			t.Errorf("with %d scans per commit there are %d layers, want %d", scans, s.c.committed, want)
		}
	}
}
