// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

type waiting struct{ at, number int64 }

// rows are a store.
type rows map[waiting]bool

func (s rows) scan(from int64, first *waiting, fn func(at, number int64, row waiting) bool) error {
	all := make([]waiting, 0, len(s))
	for r := range s {
		if r.at > from || r.at == from && (first == nil || r.number >= first.number) {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b waiting) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.number, b.number)) })
	for _, r := range all {
		if !fn(r.at, r.number, r) {
			break
		}
	}
	return nil
}

// More rows than a queue has in memory come out once each, when their time has come, whether they were
// put in before, meanwhile, or in an earlier life.
func TestAllRowsComeInTheirOrder(t *testing.T) {
	t.Run("stored at once", func(t *testing.T) { testOrder(t, false) })
	t.Run("stored with a commit", func(t *testing.T) { testOrder(t, true) })
}

func testOrder(t *testing.T, later bool) {
	rng := rand.New(rand.NewPCG(1, 1))
	store, waits := rows{}, rows{}
	var save func(at, number int64, row waiting) error
	saved := 0
	if later {
		save = func(_, _ int64, row waiting) error {
			saved++
			store[row] = true
			return nil
		}
	}
	q := NewQueue(store.scan, save)
	number, out := int64(0), 0
	put := func(now int64, n int) {
		for range n {
			number++
			r := waiting{now + 1 + rng.Int64N(1000), number}
			waits[r] = true
			if !later {
				store[r] = true
			}
			q.Add(r.at, r.number, r)
		}
	}
	put(0, 2*maxLoaded)
	for now := int64(0); now < 3000; now += 50 {
		if now%500 == 0 {
			if err := q.Save(); err != nil {
				t.Fatal(err)
			}
			if len(store) != len(waits) {
				t.Fatalf("after a commit at %d there are %d rows in the store, and %d wait", now, len(store), len(waits))
			}
		}
		if now == 500 {
			q = NewQueue(store.scan, save) // a restart
		}
		last := int64(0)
		for {
			if next := q.Next(); next > now && len(waits) > 0 {
				for r := range waits {
					if r.at <= now {
						t.Fatalf("at %d the next row is said to come at %d, and %v waits", now, next, r)
					}
				}
			}
			d, ok, err := q.Take(now)
			if err != nil {
				t.Fatal(err)
			}
			if !ok {
				break
			}
			if d.At != d.Row.at || d.At > now || d.At < last || !waits[d.Row] || store[d.Row] != d.Stored {
				t.Fatalf("at %d: took %+v after one of %d; it waits: %v, stored: %v", now, d, last, waits[d.Row], store[d.Row])
			}
			delete(waits, d.Row)
			delete(store, d.Row)
			last = d.At
			out++
		}
		if now < 1500 {
			put(now, maxLoaded/16)
		}
	}
	if len(waits) > 0 || out != int(number) || q.Next() != Never {
		t.Errorf("%d of %d rows came, %d are left, the next comes at %d", out, number, len(waits), q.Next())
	}
	if later && saved >= int(number) {
		t.Errorf("all of %d rows were stored, also those that were over before a commit", saved)
	}
}

func TestARowThatCannotBeStoredIsTold(t *testing.T) {
	full := errors.New("the disk is full")
	q := NewQueue(rows{}.scan, func(int64, int64, waiting) error { return full })
	q.Add(1, 1, waiting{1, 1})
	if err := q.Save(); !errors.Is(err, full) {
		t.Errorf("Save answers %v", err)
	}
}

func TestSaveFindsNewRowsBeforeStoredOnes(t *testing.T) {
	store := rows{}
	for n := range int64(maxLoaded) {
		store[waiting{2, n}] = true
	}
	q := NewQueue(store.scan, func(_, _ int64, row waiting) error {
		store[row] = true
		return nil
	})
	const added = maxLoaded/2 + 1 // the queue sorts them in, and forgets later ones
	for n := range int64(added) {
		q.Add(1, n, waiting{1, n})
	}
	if err := q.Save(); err != nil || len(store) != maxLoaded+added {
		t.Errorf("%d of %d rows are stored: %v", len(store), maxLoaded+added, err)
	}
}

// A store keeps a tombstone of each row that was taken, and a scan passes those in its range.
func TestRowsThatFallDueTogetherArePassedOnce(t *testing.T) {
	const n, earliest = 10 * maxLoaded, 10
	for name, c := range map[string]struct {
		perTime   int64
		usesFirst bool
	}{
		"few of each time, by a scan that goes by the time alone": {7, false},
		"more of one time than memory has":                        {3*maxLoaded + 7, true},
	} {
		t.Run(name, func(t *testing.T) {
			taken, passed := int64(0), int64(0)
			q := NewQueue(func(from int64, first *int64, fn func(at, number, row int64) bool) error {
				i := (max(from, earliest) - earliest) * c.perTime
				if first != nil && c.usesFirst {
					i = *first
				}
				for ; i < n && (i < taken || fn(earliest+i/c.perTime, i, i)); i++ {
					passed++
				}
				return nil
			}, nil)
			for ; ; taken++ {
				d, ok, err := q.Take(n)
				if err != nil || ok && (d.Row != taken || d.At != earliest+taken/c.perTime) {
					t.Fatalf("row %d: %+v, %v", taken, d, err)
				}
				if !ok {
					break
				}
			}
			if taken != n || passed > n+n/100 {
				t.Errorf("%d of %d rows were taken, and scans passed %d", taken, n, passed)
			}
		})
	}
}

func TestARowThatIsAddedBeforeTheFirstUnreadOneIsFound(t *testing.T) {
	store := rows{}
	for n := range int64(maxLoaded + 1) {
		store[waiting{5, n}] = true
	}
	q := NewQueue(store.scan, nil)
	store[waiting{5, -1}] = true
	q.Add(5, -1, waiting{5, -1})
	if at := q.Crowded(2 * maxLoaded); at != 5 {
		t.Errorf("Crowded = %d, want the time of the unread rows", at)
	}
	for d, ok, _ := q.Take(5); ok; d, ok, _ = q.Take(5) {
		delete(store, d.Row)
	}
	if len(store) > 0 {
		t.Errorf("%d rows are left", len(store))
	}
}
