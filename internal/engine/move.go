// SPDX-License-Identifier: Apache-2.0

package engine

import "slices"

// A running task can move to another worker, with its stores, queues and counters. It stops, is committed, and is handed
// over. So nothing of it is left in the lane or the transaction of its old worker. App.placeOf says where it belongs.

// A move is how far a slot is on its way to another worker.
type move int

const (
	staying   move = iota
	stopping       // it takes no records and no messages until its commit has ended
	inTransit      // its new worker has yet to take it
)

// placeOf returns the worker that a task belongs to now: see sharing.go.
func (a *App) placeOf(s *slot) *worker {
	if w := s.pinned.Load(); w != nil {
		return w
	}
	if a.sharing.on.Load() {
		return a.sharedWorker(s.sub)
	}
	return s.home
}

// placeTasks has all workers look for tasks that belong elsewhere now.
func (a *App) placeTasks() {
	for _, w := range a.workers {
		w.do(func() { w.stopMisplaced(w.slots...) })
	}
}

// worker returns the one that has the slot. That changes under App.mu and the old worker's mutex, and only while the slot is running.
func (s *slot) worker() *worker { return s.runsOn.Load() }

// do has fn run on the goroutine of the slot's worker, between moves.
func (s *slot) do(fn func(*worker)) {
	w := s.worker()
	w.do(func() {
		switch {
		case s.worker() != w:
			s.do(fn)
		case s.move != staying:
			s.deferred = append(s.deferred, fn)
		default:
			fn(w)
		}
	})
}

// halted reports whether a task takes neither records nor punctuations.
func (s *slot) halted() bool { return s.leaving || s.discarded || s.move != staying }

// stopMisplaced begins to move the tasks that belong to other workers.
func (w *worker) stopMisplaced(slots ...*slot) {
	for _, s := range slots {
		if !s.halted() && w.app.placeOf(s) != w {
			s.move, w.moving = stopping, append(w.moving, s)
			s.touch() // it may have sent a dead letter, and nothing else
		}
	}
}

// moveTasks has the stopped tasks committed, and hands over those that are.
func (w *worker) moveTasks() {
	if len(w.moving) == 0 {
		return
	}
	var uncommitted []*slot
	w.moving = slices.DeleteFunc(w.moving, func(s *slot) bool {
		switch to := w.app.placeOf(s); {
		case s.leaving || s.discarded || to == w:
			w.resume(s)
			return true
		case s.touched:
			uncommitted = append(uncommitted, s)
			return false
		default:
			return !w.inFlight.has(s) && w.handOver(s, to)
		}
	})
	if len(uncommitted) > 0 && w.inFlight == nil {
		w.startCommit(uncommitted)
	}
}

// handOver gives a committed task to another worker. It returns false for one that is about to end here.
func (w *worker) handOver(s *slot, to *worker) bool {
	a := w.app
	a.mu.Lock() // a message that ends the slot is sent under it, and so comes after adopt
	defer a.mu.Unlock()
	if s.phase != running || a.slots[s.id] != s {
		return false
	}
	w.remove(s)
	var demands []*demand
	w.demands = slices.DeleteFunc(w.demands, func(d *demand) bool {
		if d.slot == s {
			demands = append(demands, d)
		}
		return d.slot == s
	})
	for _, d := range s.outputs {
		d.LeaveProducer()
	}
	for _, o := range s.stores.All {
		o.Changelog.LeaveProducer()
	}
	s.move = inTransit
	w.mu.Lock()
	w.ready = slices.DeleteFunc(w.ready, func(x *slot) bool { return x == s })
	s.runsOn.Store(to)
	w.mu.Unlock()
	watched := w.watched.Load()
	to.do(func() { to.adopt(s, demands, watched) })
	return true
}

// adopt takes a task from another worker, with the queries that wait for it.
func (w *worker) adopt(s *slot, demands []*demand, watched int64) {
	w.add(s)
	w.demands = append(w.demands, demands...)
	w.watched.Store(max(watched, w.watched.Load()))
	if w.txn != nil { // no task may have started since the lane was replaced. A failure comes as a message
		w.app.wg.Go(func() { _ = w.begin(w.app.hard) })
	}
	w.app.moves.Add(1)
	w.resume(s)
	w.stopMisplaced(s)
}

// resume lets a task go on after a move, or in place of one.
func (w *worker) resume(s *slot) {
	s.move = staying
	for _, fn := range s.deferred {
		s.do(fn)
	}
	if s.deferred = nil; s.halted() {
		return
	}
	w.expect(s)
	s.listed.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.ready, s) {
		w.ready = append(w.ready, s)
	}
	signal(w.wake)
}
