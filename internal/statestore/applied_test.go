// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// aged is a store of rows that live ten seconds, with its changelog.
type aged struct {
	store *statestore.SessionStore[string, int64]
	base  *countedBase
	log   []statestore.Change
}

func openAged(base *countedBase) *statestore.SessionStore[string, int64] {
	return statestore.OpenSession("s", serde.String, serde.Int64,
		statestore.SessionOptions{Gap: sessionGap, Retention: 10 * sessionGap}, base, statestore.Options{ApplyBytes: 4 << 10})
}

func (a *aged) commit(t *testing.T) {
	t.Helper()
	l, err := a.store.Seal()
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Each(func(c statestore.Change) error {
		a.log = append(a.log, c)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := a.store.Commit(l, statestore.Header{Position: int64(len(a.log))}); err != nil {
		t.Fatal(err)
	}
}

// at is how far the base is.
func (a *aged) at(t *testing.T) int {
	t.Helper()
	h, _, err := a.base.Header()
	if err != nil {
		t.Fatal(err)
	}
	return int(h.Position)
}

func rowsOf(t *testing.T, s *statestore.SessionStore[string, int64]) []string {
	t.Helper()
	var rows []string
	sc := s.All(statestore.Forward)
	for sc.Next() {
		rows = append(rows, fmt.Sprint(sc.Key(), sc.Start(), sc.End(), sc.Value(), sc.Timestamp()))
	}
	if err := errors.Join(sc.Err(), sc.Close()); err != nil {
		t.Fatal(err)
	}
	return rows
}

// copied is what a crash would leave of a base if all it has were durable.
func copied(t *testing.T, from statestore.BackingStore) *countedBase {
	t.Helper()
	it, err := from.Iterate(nil, nil, statestore.Forward)
	if err != nil {
		t.Fatal(err)
	}
	var w statestore.Writes
	for it.Next() {
		w.Put(bytes.Clone(it.Key()), bytes.Clone(it.Value()))
	}
	h, _, err := from.Header()
	to := bases(t)
	if err := errors.Join(err, it.Err(), it.Close(), to.Load(&w, h)); err != nil {
		t.Fatal(err)
	}
	return &countedBase{BackingStore: to}
}

// TestRowsThatLiveShortlyAreNotWritten: they expire while their layers wait for the base.
func TestRowsThatLiveShortlyAreNotWritten(t *testing.T) {
	a := &aged{base: &countedBase{BackingStore: bases(t)}}
	a.store = openAged(a.base)
	for at := int64(0); at < 1_000_000; at += 1000 {
		if _, err := a.store.Put("k", at, at, at, at); err != nil {
			t.Fatal(err)
		}
		a.commit(t)
	}
	if a.base.puts > 0 || a.base.deletes > 0 {
		t.Errorf("the base got %d rows and %d removals", a.base.puts, a.base.deletes)
	}
	if err := a.store.Flush(); err != nil {
		t.Fatal(err)
	}
	if a.base.puts != 10 || a.at(t) != len(a.log) {
		t.Errorf("after a Flush the base has %d rows and is at %d of %d", a.base.puts, a.at(t), len(a.log))
	}
}

// TestABaseIsWhatItsHeaderSays: whatever of the layers it has got, with the changelog
// from its position on it makes the same store.
func TestABaseIsWhatItsHeaderSays(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	a := &aged{base: &countedBase{BackingStore: bases(t)}}
	a.store = openAged(a.base)
	behind := 0
	for i := range int64(3000) {
		at := i*100 + r.Int64N(5000)
		bump(t, a.store, nil, fmt.Sprint("k", r.IntN(5)), at)
		if r.IntN(3) > 0 {
			continue
		}
		a.commit(t)
		if r.IntN(10) > 0 {
			continue
		}
		from := a.at(t)
		if 0 < from && from < len(a.log) {
			behind++
		}
		again := openAged(copied(t, a.base))
		if err := errors.Join(again.Restore(a.log[from:], statestore.Header{Position: int64(len(a.log))}), again.Restored()); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(rowsOf(t, a.store), rowsOf(t, again)); diff != "" {
			t.Fatalf("after %d records, with the base at %d (-store +restored):\n%s", len(a.log), from, diff)
		}
	}
	if behind == 0 {
		t.Error("the base was never behind")
	}
}
