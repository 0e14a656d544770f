// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

func TestTheBaseIsNotScannedForRowsLaterThanItsOwn(t *testing.T) {
	open := func(b statestore.BackingStore) *statestore.WindowStore[string, int64] {
		return statestore.OpenWindow("s", serde.String, serde.Int64, statestore.WindowOptions{Duplicates: true}, b, statestore.Options{ApplyBytes: 1 << 40})
	}
	put := func(s *statestore.WindowStore[string, int64], times ...int64) {
		for _, at := range times {
			for _, key := range []string{"k", "last"} {
				_, err := s.Put(key, at, at, at)
				noError(t, err)
			}
		}
	}
	b := &countedBase{BackingStore: bases(t)}
	s := open(b)
	look := func(from int64, want int, inBase bool) {
		t.Helper()
		s.Shrink(0)
		began := b.reads
		if rows, err := s.AppendRows(nil, "k", from, 100); err != nil || len(rows) != want || b.reads > began != inBase {
			t.Errorf("from %d on the key has %v, %v, after %d reads of the base; want %d rows", from, rows, err, b.reads-began, want)
		}
	}
	put(s, 1, 2)
	commit(t, s, 1)
	noError(t, s.Flush())
	put(s, 3, 4)
	commit(t, s, 2)
	look(2, 3, true)
	look(3, 2, false)

	elsewhere := open(bases(t))
	put(elsewhere, 50)
	l, err := elsewhere.Seal()
	noError(t, err)
	var log []statestore.Change
	noError(t, l.Each(func(c statestore.Change) error { log = append(log, c); return nil }))
	noError(t, s.Restore(log, statestore.Header{Position: 3}))
	noError(t, s.Restored())
	look(50, 1, true)
}
