// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
)

// A Watchlist holds the idle partitions of a consumer or follower, each with a value that the list's owner chooses. A
// partition leaves the list as soon as it changes, so an abandoned list does not slow later appends. A partition
// changes when its high watermark moves, when DeleteRecords is called, and when it is closed or replaced. For a
// follower's list, an append is a change too. The zero value is empty.
type Watchlist[T any] struct {
	mu      sync.Mutex // taken after Partition.mu
	held    map[*Partition]T
	changed []T
	waiter  *Waiter
	last    followerFetch
	closed  bool
}

// A followerFetch is the last fetch of the follower that owns a list. It is zero for a consumer's list.
type followerFetch struct {
	who isr.Member
	at  time.Time
}

func (f followerFetch) happened() bool { return !f.at.IsZero() }

// A watchlist is a [Watchlist] of any type.
type watchlist interface {
	release(p *Partition)
	lastFetch() followerFetch
}

// Seen is a reader's view of a partition.
type Seen struct {
	LogStart, HighWatermark int64
	Offset                  int64 // of the next record that it wants
}

// Add puts p on the list. It returns false if p is gone, p differs from the reader's view, or the list is closed.
func (l *Watchlist[T]) Add(p *Partition, seen Seen, value T) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	hasAll := seen.Offset == p.hw
	if l.last.happened() {
		hasAll = seen.Offset == p.Log.LogEndOffset() && p.lead != nil && p.lead.IsAt(l.last.who, seen.Offset)
	}
	if l.closed || p.gone != nil || !hasAll || seen.HighWatermark != p.hw || seen.LogStart != p.Log.LogStartOffset() {
		return false
	}
	if l.held == nil {
		l.held = make(map[*Partition]T)
	}
	l.held[p], p.lists = value, append(p.lists, l)
	return true
}

// Fetched notes a fetch of the follower that owns the list. That counts as a fetch of each partition on it, and so keeps
// the follower in sync. It must be called before the first Add.
func (l *Watchlist[T]) Fetched(who isr.Member, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = followerFetch{who, now}
}

func (l *Watchlist[T]) lastFetch() followerFetch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// Notify makes each further change signal w, which replaces any earlier waiter.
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
		p.creditLocked(l)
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

// Close releases all partitions, and rejects further ones.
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

// creditLocked counts the last fetch of l's owner as a fetch of p, if the owner is a follower. It returns false if the
// owner is a consumer.
func (p *Partition) creditLocked(l watchlist) (follower bool) {
	last := l.lastFetch()
	if last.happened() {
		p.lead.FetchedAgain(last.at, last.who)
	}
	return last.happened()
}

// leaveListsLocked takes p off all watchlists after a change.
func (p *Partition) leaveListsLocked() {
	for _, l := range p.lists {
		p.creditLocked(l)
		l.release(p)
	}
	clear(p.lists)
	p.lists = p.lists[:0]
}

// leaveFollowersListsLocked takes p off the followers' watchlists after an append, which consumers cannot see yet.
func (p *Partition) leaveFollowersListsLocked() {
	p.lists = slices.DeleteFunc(p.lists, func(l watchlist) bool {
		follower := p.creditLocked(l)
		if follower {
			l.release(p)
		}
		return follower
	})
}

// Watchlists returns the number of lists that hold p.
func (p *Partition) Watchlists() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.lists)
}
