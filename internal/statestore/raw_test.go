// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// Rows in bytes are those of the typed view, in the order of keys, then times, wherever in layers and base they lie
// and whichever segments they are in. What the changelog says of a row has its place.
func TestRawRowsAreInTheOrderOfKeysAndTimes(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 20) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		w := openWindow(t, statestore.WindowOptions{Retention: 240_000, Size: 10}) // segments of two minutes
		s := statestore.OpenSession("s", serde.String, serde.String, statestore.SessionOptions{Retention: 240_000}, bases(t), statestore.Options{})
		places := map[string]bool{}
		for n := range 8 {
			for range 30 {
				key, start, length := fmt.Sprint("k", rnd.IntN(5), "\x00"[:rnd.IntN(2)]), rnd.Int64N(int64(n+1)*100_000), rnd.Int64N(50)
				if _, err := w.Put(key, start, "v", 7); err != nil {
					t.Fatal(err)
				}
				if _, err := s.Put(key, start, start+length, "v", 7); err != nil {
					t.Fatal(err)
				}
			}
			for _, of := range []statestore.Readable{readable(w), readable(s)} {
				notePlaces(t, of, places, int64(n))
			}
		}
		var windows, sessions []string
		for sc := w.Committed().FetchRange(opt.None[string](), opt.None[string](), math.MinInt64, math.MaxInt64, statestore.Forward); sc.Next(); {
			windows = append(windows, rowText(sc.Key(), sc.Start(), 0))
		}
		for sc := s.Committed().FindRange(opt.None[string](), opt.None[string](), math.MinInt64, math.MaxInt64, statestore.Forward); sc.Next(); {
			sessions = append(sessions, rowText(sc.Key(), sc.End(), sc.Start()))
		}
		for _, order := range []statestore.Order{statestore.Forward, statestore.Backward} {
			compareRaw(t, readable(w), order, windows, places, func(place, value []byte) (string, error) {
				key, start, _, err := w.DecodeRow(place, value)
				return rowText(key, start, 0), err
			})
			compareRaw(t, readable(s), order, sessions, places, func(place, value []byte) (string, error) {
				key, start, end, _, err := s.DecodeRow(place, value)
				return rowText(key, end, start), err
			})
		}
	}
}

// rowText is in the order of keys, then times.
func rowText(key string, time, rest int64) string {
	return fmt.Sprintf("%-4q %012d %012d", key, time, rest)
}

// notePlaces commits a store, and notes what the changelog says.
func notePlaces(t *testing.T, s statestore.Readable, places map[string]bool, position int64) {
	t.Helper()
	l, err := s.Seal()
	if err != nil {
		t.Fatal(err)
	}
	placeOf := s.Places(statestore.Span{From: math.MinInt64, To: math.MaxInt64})
	err = l.Each(func(c statestore.Change) error {
		place, ok, err := placeOf(c.Key)
		if ok {
			places[string(place)] = true
		}
		return err
	})
	if err == nil {
		err = s.Commit(l, statestore.Header{Position: position})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func compareRaw(t *testing.T, s statestore.Readable, order statestore.Order, want []string, places map[string]bool, decode func(place, value []byte) (string, error)) {
	t.Helper()
	want = slices.Clone(want)
	slices.SortFunc(want, func(a, b string) int {
		if order == statestore.Backward {
			a, b = b, a
		}
		return cmp.Compare(a, b)
	})
	rows, err := s.Raw().Scan(statestore.Span{From: math.MinInt64, To: math.MaxInt64, Order: order})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for rows.Next() {
		text, err := decode(rows.Place(), rows.Value())
		if err != nil || rows.Timestamp() != 7 || !places[string(bytes.Clone(rows.Place()))] {
			t.Errorf("%s: %v, timestamp %d, in the changelog: %v", text, err, rows.Timestamp(), places[string(rows.Place())])
		}
		got = append(got, text)
	}
	if err := rows.Err(); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s: %v\ngot  %q\nwant %q", s.Kind(), err, got, want)
	}
}

// Spans of one key have ranges of their own, and a single window is looked up. They, and spans of two keys, give what a scan of all rows has.
func TestRawRowsOfOneKeyAreThoseAmongAll(t *testing.T) {
	const kept, step = 240_000, 10_000
	for _, seed := range testkit.Seeds(t, 12) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		options := statestore.WindowOptions{Retention: kept, Size: 10, ByTime: seed%3 == 1, Duplicates: seed%3 == 2}
		w := openWindow(t, options)
		s := statestore.OpenSession("s", serde.String, serde.String, statestore.SessionOptions{Retention: kept}, bases(t), statestore.Options{})
		keys := []string{"", "k", "k\x00", "kk", "\xff"} // in order
		for n := range int64(8) {
			for i := range 40 {
				key, start := keys[rnd.IntN(len(keys))], rnd.Int64N((n+1)*10)*step
				_, err := w.Put(key, start, fmt.Sprint(n, i), start+1)
				if err == nil && i%5 == 0 && !options.Duplicates {
					_, err = w.Delete(key, start-step, 1)
				}
				if err == nil {
					_, err = s.Put(key, start, start+rnd.Int64N(3)*step, fmt.Sprint(n, i), start+1)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			for _, of := range []statestore.Readable{readable(w), readable(s)} {
				if notePlaces(t, of, map[string]bool{}, n); n%3 == 0 {
					if err := of.Flush(); err != nil {
						t.Fatal(err)
					}
				}
				for range 100 {
					first, from := rnd.IntN(len(keys)-1), (n*10+12-rnd.Int64N(40))*step
					all := statestore.Span{From: from, To: from + rnd.Int64N(2)*rnd.Int64N(20)*step, Order: rnd.IntN(2) == 0}
					some, wanted := all, keys[first:first+1+rnd.IntN(4)/3]
					some.First, some.Last = []byte(wanted[0]), []byte(wanted[len(wanted)-1])
					if got, want := rawRowsOf(t, of, some, keys), rawRowsOf(t, of, all, wanted); !slices.Equal(got, want) {
						t.Fatalf("seed %d, %s, %+v:\ngot  %q\nwant %q", seed, of.Kind(), some, got, want)
					}
				}
			}
		}
	}
}

// rawRowsOf returns the rows of some keys in a span.
func rawRowsOf(t *testing.T, s statestore.Readable, span statestore.Span, keys []string) (texts []string) {
	t.Helper()
	rows, err := s.Raw().Scan(span)
	if err != nil {
		t.Fatal(err)
	}
	for rows.Next() {
		if its, _, _, err := s.Split(rows.Place()); err != nil || slices.Contains(keys, string(its)) {
			texts = append(texts, fmt.Sprintf("%x %s %d %v", rows.Place(), rows.Value(), rows.Timestamp(), err))
		}
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return texts
}

func readable(s statestore.Store) statestore.Readable {
	return statestore.CoreOf(s).(statestore.Readable)
}
