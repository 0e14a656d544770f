// SPDX-License-Identifier: Apache-2.0

// Package timers is a priority queue for an operator's timers and other rows that wait for a time. The rows are kept in
// the operator's store, so that they survive a restart. The earliest ones are also kept in memory, so that finding due
// rows needs no store lookup.
package timers

import (
	"math"
	"slices"
	"sort"
)

// Never is later than all times.
const Never int64 = math.MaxInt64

// maxLoaded is the default of Queue.size.
const maxLoaded = 1 << 16

// A Queue orders the rows of a store by due time, the earliest first.
type Queue[R any] struct {
	scan Scan[R]
	save func(at, number int64, row R) error
	size int // the number of rows that the queue loads at once; it holds at most 1.5 times as many in memory
	// Most rows are added in order, and are appended to the slice run, in which the entries before head are already
	// taken. Rows that are added out of order go to the heap.
	run, heap []entry[R]
	head      int
	// known is a time up to which all rows of the store are in memory. Later rows may be only in the store.
	known int64
	// unread is the row at which the last load stopped, and at which the next load starts. Its time is known+1. It is
	// nil if the next load must start with the first row of that time.
	unread *R
	loaded bool  // the last load succeeded, so known is valid
	new    int   // number of entries that are not in the store yet
	err    error // the first error from save, which Save returns
	ties   ties[R]
	announcer[R]
}

type entry[R any] struct {
	at, number int64
	row        R
	new        bool // not in the store yet
}

func (a *entry[R]) before(b *entry[R]) bool {
	return a.at < b.at || a.at == b.at && a.number < b.number
}

// A Scan calls fn for the rows of a store, in order of time, until fn returns false. It starts at the time from. If the
// argument first is not nil, it is a row with that time, and the scan may start at that row.
type Scan[R any] = func(from int64, first *R, fn func(at, number int64, row R) bool) error

// NewQueue returns a queue of the rows in a store. The function save writes a row to the store. If it is nil, the
// caller must write each row before Add.
func NewQueue[R any](scan Scan[R], save func(at, number int64, row R) error) *Queue[R] {
	q := &Queue[R]{scan: scan, save: save, size: maxLoaded}
	_ = q.load() // on an error, Take retries and reports it
	return q
}

// Add adds a row. Rows with equal times are ordered by number.
func (q *Queue[R]) Add(at, number int64, row R) {
	e := entry[R]{at, number, row, q.save != nil}
	if at > q.known {
		if at == q.known+1 { // it may precede rows that were already loaded
			q.dropUnknown()
		}
		q.persist(&e)
		return
	}
	if e.new {
		q.new++
	}
	q.ties.sorted = q.ties.sorted && at > q.ties.at
	if n := len(q.run); n > q.head && e.before(&q.run[n-1]) {
		q.push(e)
	} else {
		if n == cap(q.run) && q.head > n/4 {
			q.run, q.head = slices.Delete(q.run, 0, q.head), 0
		}
		q.run = append(q.run, e)
	}
	if len(q.run)-q.head+len(q.heap) > q.size+q.size/2 {
		q.evictLatest()
	}
}

// push adds an entry to the heap.
func (q *Queue[R]) push(e entry[R]) {
	q.heap = append(q.heap, e)
	i := len(q.heap) - 1
	for i > 0 {
		parent := (i - 1) / 2
		if !e.before(&q.heap[parent]) {
			break
		}
		q.heap[i] = q.heap[parent]
		i = parent
	}
	q.heap[i] = e
}

// persist writes an entry to the store, unless it is already there.
func (q *Queue[R]) persist(e *entry[R]) {
	if e.new && q.err == nil {
		e.new, q.err = false, q.save(e.at, e.number, e.row)
	}
}

// Save writes the rows that are not in the store yet. It is called before each commit, so a row that is added and taken
// between two commits is never written.
func (q *Queue[R]) Save() error {
	last := len(q.run)
	for last > q.head && q.run[last-1].new { // usually these are all the unsaved entries
		last--
	}
	for _, part := range [...][]entry[R]{q.run[last:], q.heap, q.run[q.head:last]} {
		for i := 0; q.new > 0 && i < len(part); i++ {
			if part[i].new {
				q.new--
				q.persist(&part[i])
			}
		}
	}
	return q.err
}

// evictLatest drops the latest rows from memory.
func (q *Queue[R]) evictLatest() {
	all := append(slices.Delete(q.run, 0, q.head), q.heap...)
	sort.Slice(all, func(i, j int) bool { return all[i].before(&all[j]) }) // slices.SortFunc would be compiled for each R
	q.run, q.head, q.heap, q.known, q.ties.sorted = all, 0, nil, all[q.size].at-1, false
	q.dropUnknown()
}

// dropUnknown saves the rows that are later than q.known, and drops them from memory.
func (q *Queue[R]) dropUnknown() {
	for n := len(q.run) - 1; n >= q.head && q.run[n].at > q.known; n-- {
		if q.run[n].new {
			q.new--
			q.persist(&q.run[n])
		}
		q.run[n], q.run = entry[R]{}, q.run[:n]
	}
	q.unread = nil
}

// first returns the earliest entry in memory, or nil.
func (q *Queue[R]) first() (e *entry[R], inRun bool) {
	switch {
	case q.head < len(q.run) && (len(q.heap) == 0 || !q.heap[0].before(&q.run[q.head])):
		return &q.run[q.head], true
	case len(q.heap) > 0:
		return &q.heap[0], false
	}
	return nil, false
}

// Next returns a lower bound for the time of the first row, or Never if the queue is empty.
func (q *Queue[R]) Next() int64 {
	switch first, _ := q.first(); {
	case first != nil:
		return first.at
	case q.known == Never:
		return Never
	}
	return q.known + 1
}

// Crowded estimates the time at which more than the given number of rows are due, or returns Never. If Take(now) has
// just found no due row, the result is later than now.
func (q *Queue[R]) Crowded(rows int) int64 {
	at := min(q.known, Never-1) + 1
	if i := q.head + rows; i < len(q.run) {
		at = min(at, q.run[i].at)
	}
	if rows < len(q.heap) {
		at = min(at, q.heap[rows].at)
	}
	return at
}

// A Due is a row whose time has come.
type Due[R any] struct {
	Row    R
	At     int64
	Stored bool // if true, the caller must delete the row from the store before the next Take
}

// Take removes and returns the first row if its time is at most now.
func (q *Queue[R]) Take(now int64) (d Due[R], ok bool, err error) {
	for q.known < now && q.head == len(q.run) && len(q.heap) == 0 {
		if err := q.load(); err != nil {
			return d, false, err
		}
	}
	first, inRun := q.first()
	if first == nil || first.at > now {
		return d, false, nil
	}
	if t := &q.ties; t.byKey && (!t.sorted || t.at != first.at) {
		if err := q.sortTies(first.at); err != nil {
			return d, false, err
		}
		first, inRun = q.first()
	}
	if d = (Due[R]{first.row, first.at, !first.new}); first.new {
		q.new--
	}
	if !inRun {
		q.pop()
		return d, true, nil
	}
	if q.announced--; q.announced <= 0 {
		q.announce()
	}
	*first = entry[R]{}
	q.head++
	return d, true, nil
}

// pop removes the first entry of the heap.
func (q *Queue[R]) pop() {
	last := len(q.heap) - 1
	e := q.heap[last]
	if q.heap[last], q.heap = (entry[R]{}), q.heap[:last]; last == 0 {
		return
	}
	i := 0
	for 2*i+1 < len(q.heap) {
		child := 2*i + 1
		if child+1 < len(q.heap) && q.heap[child+1].before(&q.heap[child]) {
			child++
		}
		if !q.heap[child].before(&e) {
			break
		}
		q.heap[i] = q.heap[child]
		i = child
	}
	q.heap[i] = e
}

// load reads the earliest rows from the store. It starts after the rows that were already taken, because otherwise
// every load would scan their tombstones again.
func (q *Queue[R]) load() error {
	from, first := int64(math.MinInt64), (*R)(nil)
	if q.loaded {
		from, first = q.known+1, q.unread
	}
	q.run, q.head, q.known = q.run[:0], 0, Never
	q.ties.sorted = false
	err := q.scan(from, first, func(at, number int64, row R) bool {
		if len(q.run) == q.size {
			q.known, q.unread = at-1, new(row)
			return false
		}
		q.run = append(q.run, entry[R]{at, number, row, false})
		return true
	})
	if q.loaded = err == nil; !q.loaded {
		q.run, q.known = nil, -1
	} else if q.ties.byKey && q.known != Never && q.known >= from { // the last time may be only partly loaded, so its rows cannot be sorted by key
		q.dropUnknown()
	}
	return err
}
