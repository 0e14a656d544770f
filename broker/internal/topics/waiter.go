// SPDX-License-Identifier: Apache-2.0

package topics

import "sync/atomic"

// A Waiter waits until the high watermarks of partitions move. It is used by fetches that lack data, and by produce
// requests with acks=all. After each wake-up, the request checks its own condition again.
type Waiter struct {
	// Wake gets a value when a watermark has moved. Its capacity is 1: a move during
	// the check is not missed, and a partition never blocks on a waiter.
	Wake chan struct{}

	committed bool         // it counts the bytes below the last stable offset, not the high watermark
	missing   atomic.Int64 // bytes still needed to wake it
}

// NewWaiter returns a waiter that watches no partition yet.
func NewWaiter() *Waiter { return &Waiter{Wake: make(chan struct{}, 1)} }

// NewByteWaiter returns a waiter that sleeps until the given number of further bytes is visible (see
// [Partition.VisibleBytes]). Each partition reports its new bytes to the waiter, so a wait never polls all partitions.
func NewByteWaiter(bytes int64, committed bool) *Waiter {
	w := NewWaiter()
	w.committed = committed
	w.missing.Store(bytes)
	return w
}

// Satisfied reports whether enough bytes have arrived, or a watched partition is gone.
func (w *Waiter) Satisfied() bool { return w.missing.Load() <= 0 }

func (w *Waiter) count(bytes int64) {
	if w.missing.Add(-bytes) <= 0 {
		w.Signal()
	}
}

func (w *Waiter) satisfy() {
	w.missing.Store(0)
	w.Signal()
}

// Signal wakes the waiter, and never blocks.
func (w *Waiter) Signal() {
	select {
	case w.Wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// waiters is a set. The zero value is empty.
type waiters map[*Waiter]struct{}

func (ws *waiters) add(w *Waiter) {
	if *ws == nil {
		*ws = make(waiters)
	}
	(*ws)[w] = struct{}{}
}

func (ws *waiters) wake() {
	for w := range *ws {
		w.Signal()
	}
}

// count reports to the waiters how many more bytes are below the high watermark and below the last stable offset.
func (ws *waiters) count(visible, settled int64) {
	for w := range *ws {
		if w.committed {
			w.count(settled)
		} else {
			w.count(visible)
		}
	}
}

// Watch makes p wake w whenever its high watermark moves, until Unwatch.
func (p *Partition) Watch(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.add(w)
}

// WatchBytes is Watch for a [NewByteWaiter]. It counts bytes beyond an earlier result of [Partition.VisibleBytes].
func (p *Partition) WatchBytes(w *Waiter, seen int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.add(w)
	if w.count(p.visibleLocked(w.committed) - seen); p.gone != nil {
		w.satisfy()
	}
}

// WatchLog makes p wake w whenever its log end offset or log start offset moves, until Unwatch.
func (p *Partition) WatchLog(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tails.add(w)
}

// Unwatch ends Watch, WatchBytes and WatchLog.
func (p *Partition) Unwatch(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiters, w)
	delete(p.tails, w)
}

// Waiters returns the number of waiters that watch the high watermark.
func (p *Partition) Waiters() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiters)
}
