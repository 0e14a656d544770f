// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"bytes"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// ties orders the timers of a [NewKeyQueue] that have equal times. They fire in the order of their encoded keys, which
// is the same after a restart. They are sorted when the first of them is taken.
type ties[R any] struct {
	byKey   bool
	sorted  bool // the entries whose time is ties.at are sorted, and at the front of Queue.run
	at      int64
	encoded []byte
	keyed   []keyed
	entries []entry[R] // a copy of the entries being sorted
}

// A keyed is the encoded key of an entry, with the entry's position.
type keyed struct {
	key []byte
	at  int
}

func sortKeyed(all []keyed) {
	slices.SortFunc(all, func(a, b keyed) int { return bytes.Compare(a.key, b.key) })
}

// NewKeyQueue is [NewQueue] for per-key timers, which are added with the number 0. See [Queue.Announce] for key and
// prefetchers. Only the rows of its starting time must come out of the scan in key order.
func NewKeyQueue[R any](scan Scan[R], save func(at, number int64, row R) error, key func(dst []byte, row R) ([]byte, error), prefetchers ...statestore.Prefetcher) *Queue[R] {
	return NewKeyQueueOf(maxLoaded, scan, save, key, prefetchers...)
}

// NewKeyQueueOf is [NewKeyQueue] for a queue that loads the given number of rows at once.
func NewKeyQueueOf[R any](size int, scan Scan[R], save func(at, number int64, row R) error, key func(dst []byte, row R) ([]byte, error), prefetchers ...statestore.Prefetcher) *Queue[R] {
	q := &Queue[R]{scan: scan, save: save, size: size, ties: ties[R]{byKey: true}}
	q.Announce(func(dst []byte, _ int64, row R) ([]byte, error) { return key(dst, row) }, prefetchers...)
	_ = q.load() // on an error, Take retries and reports it
	return q
}

// sortTies moves the entries with the given time, which is the earliest, to the front of q.run and sorts them by key.
func (q *Queue[R]) sortTies(at int64) (err error) {
	for len(q.heap) > 0 && q.heap[0].at == at {
		if q.head == 0 {
			q.head = len(q.run)/8 + 1
			q.run = slices.Insert(q.run, 0, make([]entry[R], q.head)...)
		}
		q.head--
		q.run[q.head] = q.heap[0]
		q.announced++
		q.pop()
	}
	tied, t := q.run[q.head:], &q.ties
	if n := slices.IndexFunc(tied, func(e entry[R]) bool { return e.at != at }); n >= 0 {
		tied = tied[:n]
	}
	if len(tied) > 1 {
		t.encoded, t.keyed, t.entries = t.encoded[:0], t.keyed[:0], append(t.entries[:0], tied...)
		for i, e := range tied {
			from := len(t.encoded)
			if t.encoded, err = q.key(t.encoded, at, e.row); err != nil {
				return err
			}
			t.keyed = append(t.keyed, keyed{t.encoded[from:], i})
		}
		sortKeyed(t.keyed)
		for i := range tied {
			tied[i] = t.entries[t.keyed[i].at]
		}
		if clear(t.entries); len(tied) > q.announced {
			q.announced = 0
		}
	}
	t.sorted, t.at = true, at
	return nil
}

// InvertedScan returns the [Scan] for [NewKeyQueue] over a store in which later times sort first. The function place
// returns the store key of a timer, or the lowest store key of a time if row is nil. The function split is its inverse.
func InvertedScan[P, V, R any](store *statestore.KeyValueStore[P, V], place func(at int64, row *R) P, split func(P) (int64, R)) Scan[R] {
	return func(from int64, first *R, fn func(at, number int64, row R) bool) error {
		from = max(from, 0)
		more := true
		pass := func(low, high P, order statestore.Order, earliest int64) error {
			sc := store.Range(opt.Some(low), opt.Some(high), order)
			defer sc.Close() //nolint:errcheck // Err reports it
			for more && sc.Next() {
				if at, row := split(sc.Key()); at >= earliest { // a range bound equals the store key of a timer with an empty key
					more = fn(at, 0, row)
				}
			}
			return sc.Err()
		}
		if err := pass(place(from, first), place(from-1, nil), statestore.Forward, from); err != nil || !more {
			return err
		}
		return pass(place(math.MaxInt64, nil), place(from, nil), statestore.Backward, from+1)
	}
}
