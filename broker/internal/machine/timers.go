// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"container/heap"
	"iter"
	"time"
)

// A TimerKey identifies a timer. There is at most one timer per key.
type TimerKey[K any] interface {
	comparable
	Compare(other K) int // orders timers that are due at the same time
}

type timer[K TimerKey[K]] struct {
	key  K
	when time.Time
	at   int // index in the heap
}

// Timers is a set of deadlines, ordered by time and then by key, so that simultaneous timers fire in a deterministic
// order. The zero value is ready for use.
type Timers[K TimerKey[K]] struct {
	heap  timerHeap[K]
	byKey map[K]*timer[K]
}

// Set gives the timer of key a new deadline.
func (t *Timers[K]) Set(key K, when time.Time) {
	if old, ok := t.byKey[key]; ok {
		old.when = when
		heap.Fix(&t.heap, old.at)
		return
	}
	if t.byKey == nil {
		t.byKey = make(map[K]*timer[K])
	}
	n := &timer[K]{key: key, when: when}
	t.byKey[key] = n
	heap.Push(&t.heap, n)
}

// Cancel removes the timer of key, if there is one.
func (t *Timers[K]) Cancel(key K) {
	if old, ok := t.byKey[key]; ok {
		delete(t.byKey, key)
		heap.Remove(&t.heap, old.at)
	}
}

// Has reports whether the timer of key is set.
func (t *Timers[K]) Has(key K) bool { return t.byKey[key] != nil }

// Due removes and yields, in order, the timers whose deadline is not after now. This includes due timers that are set
// during the iteration.
func (t *Timers[K]) Due(now time.Time) iter.Seq[K] {
	return func(yield func(K) bool) {
		for len(t.heap) > 0 && !t.heap[0].when.After(now) {
			first := heap.Pop(&t.heap).(*timer[K])
			delete(t.byKey, first.key)
			if !yield(first.key) {
				return
			}
		}
	}
}

// Next returns the first deadline, or the zero time if there is none.
func (t *Timers[K]) Next() time.Time {
	if len(t.heap) == 0 {
		return time.Time{}
	}
	return t.heap[0].when
}

type timerHeap[K TimerKey[K]] []*timer[K]

func (h timerHeap[K]) Len() int { return len(h) }

func (h timerHeap[K]) Less(i, j int) bool {
	a, b := h[i], h[j]
	if c := a.when.Compare(b.when); c != 0 {
		return c < 0
	}
	return a.key.Compare(b.key) < 0
}

func (h timerHeap[K]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}

func (h *timerHeap[K]) Push(x any) {
	t := x.(*timer[K])
	t.at = len(*h)
	*h = append(*h, t)
}

func (h *timerHeap[K]) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return last
}
