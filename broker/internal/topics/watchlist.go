// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"maps"
	"slices"
	"sync"
)

// A Watchlist holds partitions until they change, each with a value of its owner's. A change is a move of the high
// watermark, a call of DeleteRecords or the end of the partition. It takes the partition off the list, so a list that
// nobody looks at costs later appends nothing. The zero value is empty.
type Watchlist[T any] struct {
	mu      sync.Mutex // taken after that of a partition
	held    map[*Partition]T
	changed []T
	waiter  *Waiter
	closed  bool
}

// A watchlist is a [Watchlist] of any type.
type watchlist interface{ release(p *Partition) }

// Add puts p on the list. It returns false if p has ended or its high watermark is not hw, or if the list is closed.
func (l *Watchlist[T]) Add(p *Partition, hw int64, value T) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || p.gone != nil || p.hw != hw {
		return false
	}
	if l.held == nil {
		l.held = make(map[*Partition]T)
	}
	l.held[p], p.lists = value, append(p.lists, l)
	return true
}

// Notify has each further change signal w, and no earlier waiter.
func (l *Watchlist[T]) Notify(w *Waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiter = w
}

// Changed returns the values of the partitions that have left the list since the last call.
func (l *Watchlist[T]) Changed() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := l.changed
	l.changed = nil
	return changed
}

// Release takes p off the list as if it had changed. It does nothing if p is not on it.
func (l *Watchlist[T]) Release(p *Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.lists, watchlist(l)); i >= 0 {
		p.lists = slices.Delete(p.lists, i, i+1)
		l.release(p)
	}
}

// ReleaseAll calls Release for each partition.
func (l *Watchlist[T]) ReleaseAll() {
	l.mu.Lock()
	held := slices.Collect(maps.Keys(l.held))
	l.mu.Unlock()
	for _, p := range held {
		l.Release(p)
	}
}

// Close releases all partitions, and refuses further ones.
func (l *Watchlist[T]) Close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.ReleaseAll()
}

func (l *Watchlist[T]) release(p *Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed = append(l.changed, l.held[p])
	delete(l.held, p)
	if l.waiter != nil {
		l.waiter.Signal()
	}
}

// leaveListsLocked tells the watchlists of a change.
func (p *Partition) leaveListsLocked() {
	for _, l := range p.lists {
		l.release(p)
	}
	clear(p.lists)
	p.lists = p.lists[:0]
}

// Watchlists returns the number of lists that hold p.
func (p *Partition) Watchlists() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.lists)
}
