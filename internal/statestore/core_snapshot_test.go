// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A scannedStore is a user's store of any kind, whose rows are numbered.
type scannedStore struct {
	*core
	put    func(row int64, v string) error
	remove func(row int64) error
	scan   func(from, to int64, o Order) (rows *rowScan, next func() (string, bool))
}

// eachScannedStore runs a test on each kind of store that a user can scan.
func eachScannedStore(t *testing.T, test func(t *testing.T, open func() scannedStore)) {
	const retention = 1 << 40
	for name, open := range map[string]func(BackingStore, Options) scannedStore{
		"key-value": scannedKeyValues,
		"windows": func(base BackingStore, o Options) scannedStore {
			return scannedWindows(OpenWindow("s", serde.String, serde.String, WindowOptions{Retention: retention}, base, o))
		},
		"duplicates": func(base BackingStore, o Options) scannedStore {
			return scannedWindows(OpenWindow("s", serde.String, serde.String, WindowOptions{Retention: retention, Duplicates: true}, base, o))
		},
		"sessions": func(base BackingStore, o Options) scannedStore {
			return scannedSessions(OpenSession("s", serde.String, serde.String, SessionOptions{Retention: retention}, base, o))
		},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func() scannedStore {
				db, err := Memory().Open("task")
				noError(t, err)
				base, err := db.Base("s")
				noError(t, err)
				s := open(base, Options{CacheBytes: 8 << 10}) // too small for a tree of the live rows
				t.Cleanup(func() { noError(t, errors.Join(s.Close(), db.Close())) })
				return s
			})
		})
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errorOf(_ bool, err error) error { return err }

func scannedKeyValues(base BackingStore, o Options) scannedStore {
	s := OpenKeyValue("s", serde.Int64, serde.String, base, o)
	s.ExpectScans()
	return scannedStore{
		core:   &s.c.core,
		put:    func(row int64, v string) error { return s.Put(row, v, row) },
		remove: func(row int64) error { return s.Delete(row, row) },
		scan: func(from, to int64, o Order) (*rowScan, func() (string, bool)) {
			sc := s.Range(opt.Some(from), opt.Some(to), o)
			return sc.rows, func() (string, bool) { ok := sc.Next(); return fmt.Sprint(sc.Key(), sc.Value()), ok }
		},
	}
}

func scannedWindows(s *WindowStore[string, string]) scannedStore {
	s.ExpectScans()
	return scannedStore{
		core:   &s.c.core,
		put:    func(row int64, v string) error { return errorOf(s.Put(fmt.Sprint(row%2), row, v, row)) },
		remove: func(row int64) error { return errorOf(s.Delete(fmt.Sprint(row%2), row, row)) },
		scan: func(from, to int64, o Order) (*rowScan, func() (string, bool)) {
			sc := s.FetchAll(from, to, o)
			return sc.rows, func() (string, bool) { ok := sc.Next(); return fmt.Sprint(sc.Start(), sc.Value()), ok }
		},
	}
}

func scannedSessions(s *SessionStore[string, string]) scannedStore {
	s.ExpectScans()
	return scannedStore{
		core:   &s.c.core,
		put:    func(row int64, v string) error { return errorOf(s.Put("k", row, row, v, row)) },
		remove: func(row int64) error { return errorOf(s.Remove("k", row, row, row)) },
		scan: func(from, to int64, o Order) (*rowScan, func() (string, bool)) {
			sc := s.FindSessions("k", from, to, o)
			return sc.rows, func() (string, bool) { ok := sc.Next(); return fmt.Sprint(sc.End(), sc.Value()), ok }
		},
	}
}

func TestAScanThatEndsEarlyCopiesFewChangedRows(t *testing.T) {
	eachScannedStore(t, func(t *testing.T, open func() scannedStore) {
		const rows = 5000
		s := open()
		for row := range int64(rows) {
			noError(t, s.put(row, "v"))
		}
		for _, o := range []Order{Forward, Backward} {
			sc, next := s.scan(0, rows, o)
			for range 20 {
				if _, ok := next(); !ok {
					t.Fatalf("the scan has ended early: %v", sc.err)
				}
			}
			if copied := sc.parts[0].open.copied; copied > 100 {
				t.Errorf("order %v: %d rows were copied to read 20", o, copied)
			}
			if noError(t, sc.close()); len(s.snapshots) > 0 {
				t.Errorf("order %v: the store still lists a closed scan", o)
			}
		}
	})
}

func TestDeletingTheHeadOfAQueueCopiesFewChangedRows(t *testing.T) {
	b := newBuffered(t, 8<<10)
	for i := range 5000 {
		b.put(fmt.Sprint(i), "v")
	}
	sc := b.All(Forward)
	sc.Next()
	b.remove(sc.Key())
	if copied := sc.rows.parts[0].open.copied; copied > 100 {
		t.Errorf("%d rows were copied to delete one", copied)
	}
	b.must(sc.Close())
}

func TestALongScanDoesNotSortOldChangesAgain(t *testing.T) {
	b := newBuffered(t, 8<<10)
	for round, rows := range []int{1000, 50, 50} {
		for i := range rows {
			b.put(fmt.Sprint(i, "/", round), "v")
		}
		b.open(2000, opt.None[string](), opt.None[string](), Forward)()
		if round == 0 {
			b.c.sortDirty()
		}
		if sorted := b.c.order.sorted; sorted != len(b.rows) {
			t.Errorf("round %d: the tree has %d of %d keys", round, sorted, len(b.rows))
		}
	}
}

func TestAScanThatIsReadSlowlySeesNoLaterChange(t *testing.T) {
	eachScannedStore(t, func(t *testing.T, open func() scannedStore) {
		rnd := testkit.Rand(t)
		for range 20 {
			s := open()
			for range 20 {
				for range rnd.IntN(150) {
					changeARow(t, s, rnd)
				}
				readSlowly(t, s, rnd)
			}
		}
	})
}

const scannedRows = 400

func changeARow(t *testing.T, s scannedStore, rnd *rand.Rand) {
	switch row, n := rnd.Int64N(scannedRows), rnd.IntN(400); {
	case n == 0:
		s.Discard()
	case n < 3:
		l, err := s.Seal()
		noError(t, errors.Join(err, s.Commit(l, Header{})))
	case n < 40:
		noError(t, s.remove(row))
	default:
		noError(t, s.put(row, fmt.Sprint("=", rnd.Int())))
	}
}

// readSlowly compares a scan, during which the store changes, with one that was read at once.
func readSlowly(t *testing.T, s scannedStore, rnd *rand.Rand) {
	from, to, o := rnd.Int64N(scannedRows/4), scannedRows-rnd.Int64N(scannedRows/4), Order(rnd.IntN(2) == 0)
	read := func(between func()) (rows []string) {
		sc, next := s.scan(from, to, o)
		for row, ok := next(); ok; row, ok = next() {
			rows = append(rows, row)
			between()
		}
		noError(t, sc.err)
		return rows
	}
	s.expectsScans = false // copies all rows at once
	want := read(func() {})
	s.expectsScans = true
	every := 1 + rnd.IntN(60)
	got := read(func() {
		if rnd.IntN(every) == 0 {
			changeARow(t, s, rnd)
		}
	})
	if !slices.Equal(got, want) {
		t.Fatalf("rows from %d to %d, order %v: %v, want %v", from, to, o, got, want)
	}
}
