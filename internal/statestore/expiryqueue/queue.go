// SPDX-License-Identifier: Apache-2.0

package expiryqueue

import (
	"cmp"
	"slices"
)

// A queue orders entries by time. The earliest entries leave its heap in batches, so that their keys are known in
// advance.
type queue struct {
	heap  heap
	front []entry // the current batch, in order; an entry that was pushed to the heap since may be earlier
	gone  int     // number of entries popped from front
}

// first returns the earliest entry, or nil.
func (q *queue) first() *entry {
	if q.inFront() {
		return &q.front[q.gone]
	}
	if len(q.heap) == 0 {
		return nil
	}
	return &q.heap[0]
}

func (q *queue) inFront() bool {
	return q.gone < len(q.front) && (len(q.heap) == 0 || q.front[q.gone].time <= q.heap[0].time)
}

func (q *queue) pop() entry {
	if !q.inFront() {
		return q.heap.pop()
	}
	q.gone++
	return q.front[q.gone-1]
}

// advance refills front from the heap and returns it, or returns nil if front is not used up. It takes at least n
// entries, if that many exist, and never splits the entries of one time.
func (q *queue) advance(n int) []entry {
	if q.gone < len(q.front) {
		return nil
	}
	q.front, q.gone = q.front[:0], 0
	for len(q.heap) > 0 && (len(q.front) < n || q.heap[0].time == q.front[len(q.front)-1].time) {
		q.front = append(q.front, q.heap.pop())
	}
	return q.front
}

// sorted returns all entries in order.
func (q *queue) sorted() []entry {
	q.heap, q.front, q.gone = append(q.heap, q.front[q.gone:]...), nil, 0
	slices.SortFunc(q.heap, func(a, b entry) int { return cmp.Compare(a.time, b.time) }) // a sorted slice is a valid heap
	return q.heap
}
