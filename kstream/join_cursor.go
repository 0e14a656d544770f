// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"math"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// An unmatchedCursor reads the unmatched rows of one side of a join, in store order. The join may check for due rows
// with each record, so the cursor caches what it has read. Each side has its own cursor, because one side may wait
// longer than the other.
type unmatchedCursor[K, L, R any] struct {
	store *statestore.KeyValueStore[waitKey[K], waiting[L, R]]
	left  opt.V[bool] // the cursor's side; none if only one side has unmatched rows

	rows  []waitRow[K, L, R] // the cached rows, of both sides, without gaps; the cursor's side has no earlier row
	from  waitKey[K]         // the key at which reading continues
	ended bool               // the cache reaches the end of the store, and the field from is unused
	buf   []waitRow[K, L, R] // the backing array of rows
}

type waitRow[K, L, R any] struct {
	waitKey[K]
	waiting[L, R]
}

// cursorBatchRows is the number of rows that are read at a time, to amortize opening a scan. The cached rows do not
// count towards the store's memory budget.
const cursorBatchRows = 64

func (l *unmatchedCursor[K, L, R]) takes(left bool) bool { return !l.left.OK || l.left.Value == left }

// begin returns a time before which the side has no row.
func (l *unmatchedCursor[K, L, R]) begin() int64 {
	switch {
	case len(l.rows) > 0:
		return l.rows[0].at
	case l.ended:
		return math.MaxInt64
	}
	return l.from.at
}

// seek advances until rows[0] is the side's first row. rows is empty if the side has none.
func (l *unmatchedCursor[K, L, R]) seek() error {
	for {
		for len(l.rows) > 0 && !l.takes(l.rows[0].waitKey.left) {
			l.pass()
		}
		if len(l.rows) > 0 || l.ended {
			return nil
		}
		if err := l.read(); err != nil {
			return err
		}
	}
}

// pass drops the first row.
func (l *unmatchedCursor[K, L, R]) pass() { l.rows[0], l.rows = waitRow[K, L, R]{}, l.rows[1:] }

// secondTime returns the time of the cursor's second value, of either side. If there is only one, it returns its time.
func (l *unmatchedCursor[K, L, R]) secondTime() (int64, error) {
	if w := l.rows[0].waiting; len(w.left)+len(w.right) > 1 {
		return l.rows[0].at, nil
	}
	var err error
	if len(l.rows) == 1 && !l.ended {
		err = l.read()
	}
	return l.rows[min(1, len(l.rows)-1)].at, err
}

// read adds the next rows.
func (l *unmatchedCursor[K, L, R]) read() error {
	sc := l.store.First(cursorBatchRows+1, opt.Some(l.from), opt.None[waitKey[K]](), statestore.Forward)
	defer sc.Close()
	l.buf = append(l.buf[:0], l.rows...)
	kept := len(l.buf)
	for sc.Next() {
		l.buf = append(l.buf, waitRow[K, L, R]{sc.Key(), sc.Value()})
	}
	if l.rows = l.buf[:kept]; sc.Err() != nil {
		return sc.Err()
	}
	l.rows = l.buf[:min(len(l.buf), kept+cursorBatchRows)]
	if l.ended = len(l.rows) == len(l.buf); !l.ended {
		l.from = l.buf[len(l.rows)].waitKey
	}
	return nil
}

// added tells the cursor that a row with the given time was added or changed.
func (l *unmatchedCursor[K, L, R]) added(at int64, left bool) {
	if (l.ended || at <= l.from.at) && (l.takes(left) || len(l.rows) > 0 && at >= l.rows[0].at) {
		l.rewind(at)
	}
}

// removed tells the cursor that a row with the given time may have been removed.
func (l *unmatchedCursor[K, L, R]) removed(at int64) {
	if n := len(l.rows); n > 0 && l.rows[0].at <= at && at <= l.rows[n-1].at {
		l.rewind(at)
	}
}

// rewind makes the cursor read the store again, starting at the given time.
func (l *unmatchedCursor[K, L, R]) rewind(at int64) {
	for n := len(l.rows) - 1; n >= 0 && l.rows[n].at >= at; n-- {
		l.rows[n], l.rows = waitRow[K, L, R]{}, l.rows[:n]
	}
	l.from, l.ended = waitKey[K]{at: at, bare: true}, false
}
