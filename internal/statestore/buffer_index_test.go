// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"sync"
	"testing"

	"github.com/millrace/millrace/serde"
)

// filled returns a store with the even keys below n, in one sealed layer.
func filled(t *testing.T, n int) (*KeyValueStore[string, int], *WriteBuffer) {
	t.Helper()
	db, err := Memory().Open("task")
	if err != nil {
		t.Fatal(err)
	}
	base, err := db.Base("s")
	s := OpenKeyValue("s", serde.String, serde.Int, base, Options{})
	for i := 0; i < n && err == nil; i += 2 {
		err = s.Put(fmt.Sprint(i), i, 0)
	}
	l, err2 := s.Seal()
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	return s, l
}

func TestABufferGetsItsTableWhileManyLookIntoIt(t *testing.T) {
	const keys = 20_000
	s, l := filled(t, keys)
	if err := s.Commit(l, Header{}); err != nil {
		t.Fatal(err)
	}
	ask := func(n int) {
		for i := range n {
			if v, _, ok, err := s.Committed().Get(fmt.Sprint(i)); err != nil || ok != (i%2 == 0) || ok && v != i {
				t.Errorf("key %d has %d, %t: %v", i, v, ok, err)
				return
			}
		}
	}
	before := l.bytes()
	if ask(10); l.index.slots.Load() != nil {
		t.Error("a few lookups have made the table")
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() { ask(keys) })
	}
	if wg.Wait(); l.index.slots.Load() == nil || l.bytes() != before {
		t.Errorf("after many lookups the table is missing, or the layer counts %d bytes and not %d", l.bytes(), before)
	}
}

func TestOnlyHintsThatNobodyLooksUpPauseWarm(t *testing.T) {
	for key, pauses := range map[string]bool{"hinted": false, "another": true} {
		s, _ := filled(t, 4*prefetchEntries)
		s.Prefetcher()([][]byte{[]byte("hinted")}, nil)
		if _, err := s.Cell(key); err != nil || (s.c.prefetching.skips > 0) != pauses {
			t.Errorf("after a lookup of %s, %d hints are skipped: %v", key, s.c.prefetching.skips, err)
		}
	}
}
