// SPDX-License-Identifier: Apache-2.0

package topics

// A Waiter waits until the high watermarks of partitions move. A fetch without enough data and a produce with
// acks=all have one. Each time it is woken, it checks its own condition again.
type Waiter struct {
	// Wake gets a value when a watermark has moved. Its capacity is 1: a move during
	// the check is not missed, and a partition never blocks on a waiter.
	Wake chan struct{}
}

// NewWaiter returns a waiter that watches no partition yet.
func NewWaiter() *Waiter { return &Waiter{Wake: make(chan struct{}, 1)} }

// Signal wakes the waiter, and never blocks.
func (w *Waiter) Signal() {
	select {
	case w.Wake <- struct{}{}:
	default: // it will check anyway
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

// Watch makes p wake w whenever its high watermark moves, until Unwatch.
func (p *Partition) Watch(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.add(w)
}

// WatchLog makes p wake w whenever its log end offset or log start offset moves, until Unwatch.
func (p *Partition) WatchLog(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tails.add(w)
}

// Unwatch ends Watch and WatchLog.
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
