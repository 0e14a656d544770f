// SPDX-License-Identifier: Apache-2.0

// Package timers has what waits for the time of a step: rows of its own store, so that it outlives a
// restart, and the earlier part of them in memory as well, so that nobody looks for them in the store.
package timers

import (
	"math"
	"slices"
	"sort"
)

// Never is after all times.
const Never int64 = math.MaxInt64

// most bounds the rows that a queue has in memory, but for half as many again.
const most = 1 << 16

// A Queue has the rows of a store that wait for a time, the earliest first.
type Queue[R any] struct {
	scan Scan[R]
	save func(at, number int64, row R) error
	// Most rows are added in their order. They wait in run, from position head on, and the others in heap.
	run, heap []entry[R]
	head      int
	// known is a time up to which all rows of the store are in memory. Later ones need not be.
	known int64
	// unread is the first row that the last load has left, of the time after known. It is nil if another may be before it.
	unread *R
	loaded bool  // known is not just that of a load that has failed
	new    int   // entries that are not in the store
	err    error // of save, for Save
	ties   ties[R]
	herald[R]
}

type entry[R any] struct {
	at, number int64
	row        R
	new        bool // it is not in the store
}

func (a *entry[R]) before(b *entry[R]) bool {
	return a.at < b.at || a.at == b.at && a.number < b.number
}

// A Scan calls fn for the rows of a store whose time is not before from, the earliest first, until fn returns false. If first
// is not nil, it may begin at that row of the time from.
type Scan[R any] = func(from int64, first *R, fn func(at, number int64, row R) bool) error

// NewQueue returns a queue of the rows that are in the store. save puts a row into the store; nil: that is done before Add.
func NewQueue[R any](scan Scan[R], save func(at, number int64, row R) error) *Queue[R] {
	q := &Queue[R]{scan: scan, save: save}
	_ = q.load() // what fails is tried again, and told, by Take
	return q
}

// Add adds a row. Those of one time come in the order of their numbers.
func (q *Queue[R]) Add(at, number int64, row R) {
	e := entry[R]{at, number, row, q.save != nil}
	if at > q.known {
		if at == q.known+1 { // it may come before rows that were read
			q.dropUnknown()
		}
		q.keep(&e)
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
	if len(q.run)-q.head+len(q.heap) > most+most/2 {
		q.forget()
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

// keep puts an entry into the store, unless it is there.
func (q *Queue[R]) keep(e *entry[R]) {
	if e.new && q.err == nil {
		e.new, q.err = false, q.save(e.at, e.number, e.row)
	}
}

// Save puts the rows into the store that are not there yet. It is called before each commit: what was added
// and taken out since the last one never gets there.
func (q *Queue[R]) Save() error {
	last := len(q.run)
	for last > q.head && q.run[last-1].new { // mostly these are all
		last--
	}
	for _, part := range [...][]entry[R]{q.run[last:], q.heap, q.run[q.head:last]} {
		for i := 0; q.new > 0 && i < len(part); i++ {
			if part[i].new {
				q.new--
				q.keep(&part[i])
			}
		}
	}
	return q.err
}

// forget drops the later rows from memory.
func (q *Queue[R]) forget() {
	all := append(slices.Delete(q.run, 0, q.head), q.heap...)
	sort.Slice(all, func(i, j int) bool { return all[i].before(&all[j]) }) // slices.SortFunc would be compiled for each R
	q.run, q.head, q.heap, q.known, q.ties.sorted = all, 0, nil, all[most].at-1, false
	q.dropUnknown()
}

// dropUnknown drops the rows from memory that are after the known time.
func (q *Queue[R]) dropUnknown() {
	for n := len(q.run) - 1; n >= q.head && q.run[n].at > q.known; n-- {
		if q.run[n].new {
			q.new--
			q.keep(&q.run[n])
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

// Next returns a time that is not after that of the first row, Never if there is none.
func (q *Queue[R]) Next() int64 {
	switch first, _ := q.first(); {
	case first != nil:
		return first.at
	case q.known == Never:
		return Never
	}
	return q.known + 1
}

// Crowded returns a time at which more than about so many rows may be due, or Never. It is after that of a Take that
// found none.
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

// A Due row is one whose time has come.
type Due[R any] struct {
	Row    R
	At     int64
	Stored bool // the caller deletes it from the store before the next call of Take
}

// Take takes out the first row if its time is not after now.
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

// load reads the first rows from the store. It begins behind those that were taken: a scan would pass all their tombstones
// again with each load.
func (q *Queue[R]) load() error {
	from, first := int64(math.MinInt64), (*R)(nil)
	if q.loaded {
		from, first = q.known+1, q.unread
	}
	q.run, q.head, q.known = q.run[:0], 0, Never
	q.ties.sorted = false
	err := q.scan(from, first, func(at, number int64, row R) bool {
		if len(q.run) == most {
			q.known, q.unread = at-1, new(row)
			return false
		}
		q.run = append(q.run, entry[R]{at, number, row, false})
		return true
	})
	if q.loaded = err == nil; !q.loaded {
		q.run, q.known = nil, -1
	} else if q.ties.byKey && q.known != Never && q.known >= from { // the rows of the last time may be any of them
		q.dropUnknown()
	}
	return err
}
