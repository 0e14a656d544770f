// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"slices"
)

// Partial matches, and complete matches that are not emitted yet, are kept in binary heaps. The match with the earliest
// first event is on top. If two matches have the same first event, their positions in the heap decide their order,
// which affects the result of a skip strategy. So these functions place entries exactly as Flink's priority queues do,
// to get the same results as Flink.

type begun interface{ first() int64 }

func (p partial[T]) first() int64  { return p.begin.number }
func (c complete[T]) first() int64 { return c.begin.number }

func push[E begun](heap []E, e E) []E {
	heap = append(heap, e)
	i := len(heap) - 1
	for i > 0 {
		parent := (i - 1) / 2
		if heap[parent].first() <= e.first() {
			break
		}
		heap[i] = heap[parent]
		i = parent
	}
	heap[i] = e
	return heap
}

func pop[E begun](heap []E) (least E, rest []E) {
	var none E
	n := len(heap) - 1
	least, e := heap[0], heap[n]
	heap[n] = none
	heap = heap[:n]
	if n > 0 {
		sink(heap, 0, e)
	}
	return least, heap
}

// sink sifts e down from position i.
func sink[E begun](heap []E, i int, e E) {
	for 2*i+1 < len(heap) {
		child := 2*i + 1
		if child+1 < len(heap) && heap[child].first() > heap[child+1].first() {
			child++
		}
		if e.first() <= heap[child].first() {
			break
		}
		heap[i] = heap[child]
		i = child
	}
	heap[i] = e
}

// dropBefore removes the matches that started before the event with that number.
func dropBefore[E begun](heap []E, number int64) []E {
	kept := heap[:0]
	for _, e := range heap {
		if e.first() >= number {
			kept = append(kept, e)
		}
	}
	if len(kept) == len(heap) {
		return heap
	}
	clear(heap[len(kept):])
	for i := len(kept)/2 - 1; i >= 0; i-- {
		sink(kept, i, kept[i])
	}
	return kept
}

// dropFirst removes the n matches that started first.
func dropFirst[E begun](heap []E, n int) []E {
	if n < len(heap)/8 {
		for range n {
			_, heap = pop(heap)
		}
		return heap
	}
	slices.SortFunc(heap, func(a, b E) int { return cmp.Compare(a.first(), b.first()) }) // a sorted slice is a heap too
	left := copy(heap, heap[n:])
	clear(heap[left:])
	return heap[:left]
}
