// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// A steppedBase counts the steps of its iterators.
type steppedBase struct {
	statestore.BackingStore
	steps int
}

func (b *steppedBase) Iterate(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	it, err := b.BackingStore.Iterate(lower, upper, o)
	return steppedIterator{it, &b.steps}, err
}

type steppedIterator struct {
	statestore.Iterator
	steps *int
}

func (i steppedIterator) Next() bool {
	*i.steps++
	return i.Iterator.Next()
}

// denseStores are a window store and a session store with the same rows, in segments of ten minutes.
type denseStores struct {
	windows  *statestore.WindowStore[string, string]
	sessions *statestore.SessionStore[string, string]
	bases    [2]*steppedBase
	commits  int64
}

var denseKeys = []string{"", "k", "k\x00", "kk", "\xff"} // in order

func openDense(t *testing.T) *denseStores {
	t.Helper()
	const kept = 1_200_000
	d := &denseStores{bases: [2]*steppedBase{{BackingStore: bases(t)}, {BackingStore: bases(t)}}}
	d.windows = statestore.OpenWindow("s", serde.String, serde.String, statestore.WindowOptions{Retention: kept, Size: 1000}, d.bases[0], statestore.Options{})
	d.sessions = statestore.OpenSession("s", serde.String, serde.String, statestore.SessionOptions{Retention: kept}, d.bases[1], statestore.Options{})
	return d
}

func (d *denseStores) both() []statestore.Readable {
	return []statestore.Readable{readable(d.windows), readable(d.sessions)}
}

func (d *denseStores) put(t *testing.T, key string, second int64) {
	t.Helper()
	_, err := d.windows.Put(key, second*1000, fmt.Sprint(d.commits), 7)
	_, err2 := d.sessions.Put(key, second*1000, second*1000, fmt.Sprint(d.commits), 7)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
}

func (d *denseStores) commit(t *testing.T, flush bool) {
	t.Helper()
	d.commits++
	for _, s := range d.both() {
		if notePlaces(t, s, map[string]bool{}, d.commits); flush {
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestAScanOfAllKeysDoesNotReadTheirOtherTimes(t *testing.T) {
	d := openDense(t)
	for second := range int64(600) {
		for _, key := range denseKeys {
			d.put(t, key, second)
		}
	}
	d.commit(t, true)
	for i, span := range []statestore.Span{{From: 300_000, To: 300_000}, {From: 599_000, To: math.MaxInt64}} {
		for _, span.Order = range []statestore.Order{statestore.Forward, statestore.Backward} {
			s, most := d.both()[i], 40*len(denseKeys)
			d.bases[i].steps = 0
			if got := rawRowsOf(t, s, span, denseKeys); len(got) != len(denseKeys) || d.bases[i].steps > most {
				t.Errorf("%s, %+v: %d rows in %d steps, want %d in at most %d", s.Kind(), span, len(got), d.bases[i].steps, len(denseKeys), most)
			}
		}
	}
}

func TestAScanThatSeeksReturnsTheRowsOfItsTimes(t *testing.T) {
	rnd, d := testkit.Rand(t), openDense(t)
	for n := range 6 { // the last commits stay in write buffers
		for range 1000 {
			key := denseKeys[rnd.IntN(len(denseKeys))]
			d.put(t, key, rnd.Int64N(1000))
			if _, err := d.windows.Delete(key, rnd.Int64N(3000)*1000, 7); err != nil {
				t.Fatal(err)
			}
		}
		d.commit(t, n == 1 || n == 3)
		for range 30 {
			first, from := rnd.IntN(len(denseKeys)), rnd.Int64N(1000)*1000
			keys, span := denseKeys, statestore.Span{From: from, To: from + rnd.Int64N(3)*rnd.Int64N(50)*1000, Order: rnd.IntN(2) == 0}
			if rnd.IntN(2) == 0 {
				keys = keys[first : first+1+rnd.IntN(len(keys)-first)]
				span.First, span.Last = []byte(keys[0]), []byte(keys[len(keys)-1])
			}
			for _, s := range d.both() {
				if got, want := rawRowsOf(t, s, span, denseKeys), rowsKeyByKey(t, s, span, keys); !slices.Equal(got, want) {
					t.Fatalf("%s, %+v:\ngot  %q\nwant %q", s.Kind(), span, got, want)
				}
			}
		}
	}
}

// rowsKeyByKey returns the rows of a span from one scan for each key. Such a scan has exact bounds, and never seeks.
func rowsKeyByKey(t *testing.T, s statestore.Readable, span statestore.Span, keys []string) (texts []string) {
	t.Helper()
	for _, key := range keys {
		texts = append(texts, rawRowsOf(t, s, statestore.Span{First: []byte(key), Last: []byte(key), From: span.From, To: span.To}, keys)...)
	}
	if span.Order == statestore.Backward {
		slices.Reverse(texts)
	}
	return texts
}
