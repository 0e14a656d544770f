// SPDX-License-Identifier: Apache-2.0

package engine

import "slices"

// A running task can move to another worker, along with its stores, queues and counters. It stops, commits, and is then
// handed over, so that it leaves nothing in the producer or transaction of its old worker. workerPool.placeOf decides
// which worker a task belongs to.

// A moveState is the stage of a task's move to another worker.
type moveState int

const (
	staying   moveState = iota
	stopping            // the task processes nothing until its commit has ended
	inTransit           // the task is handed over, and its new worker has not called adopt yet
)

// worker returns the worker that the task currently runs on. Only handOver moves a task to another worker. It does so
// while it holds both App.mu and the old worker's mutex, so holding either lock keeps the result valid. A task moves
// only while its phase is running.
func (t *assignedTask) worker() *worker { return t.runsOn.Load() }

// do runs fn on the goroutine of the task's worker. During a move, fn waits for the move to end.
func (t *assignedTask) do(fn func(*worker)) {
	w := t.worker()
	w.do(func() {
		switch {
		case t.worker() != w:
			t.do(fn)
		case t.move != staying:
			t.deferred = append(t.deferred, fn)
		default:
			fn(w)
		}
	})
}

// halted reports whether a task has stopped processing, because it is ending or moving.
func (t *assignedTask) halted() bool { return t.leaving || t.discarded || t.move != staying }

// stopMisplaced begins to move the tasks that belong to other workers.
func (w *worker) stopMisplaced(tasks ...*assignedTask) {
	for _, t := range tasks {
		if !t.halted() && w.app.workers.placeOf(t) != w {
			t.move, w.moving = stopping, append(w.moving, t)
			t.touch() // forces a commit: the task may have written a dead letter and nothing else
		}
	}
}

// moveTasks commits the stopped tasks, and hands over those that are committed.
func (w *worker) moveTasks() {
	if len(w.moving) == 0 {
		return
	}
	var uncommitted []*assignedTask
	w.moving = slices.DeleteFunc(w.moving, func(t *assignedTask) bool {
		switch to := w.app.workers.placeOf(t); {
		case t.leaving || t.discarded || to == w:
			w.resume(t)
			return true
		case t.touched:
			uncommitted = append(uncommitted, t)
			return false
		default:
			return !w.inFlight.has(t) && w.handOver(t, to)
		}
	})
	if len(uncommitted) > 0 && w.inFlight == nil {
		w.startCommit(uncommitted)
	}
}

// handOver gives a committed task to another worker. It reports false if the task is about to end here.
func (w *worker) handOver(t *assignedTask, to *worker) bool {
	a := w.app
	// taskTable.end holds App.mu when it tells a task's worker to end the task. If it ran before this point, the check
	// below sees that and the task stays here. If it runs later, its message goes to the new worker and is queued
	// behind the call of adopt, so that worker already has the task.
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.phase != running || a.tasks.byID[t.id] != t {
		return false
	}
	w.remove(t)
	var demands []*commitDemand
	w.demands = slices.DeleteFunc(w.demands, func(d *commitDemand) bool {
		if d.task == t {
			demands = append(demands, d)
		}
		return d.task == t
	})
	for _, d := range t.outputs {
		d.LeaveProducer()
	}
	for _, st := range t.stores.All {
		st.Changelog.LeaveProducer()
	}
	t.move = inTransit
	w.mu.Lock()
	w.ready = slices.DeleteFunc(w.ready, func(x *assignedTask) bool { return x == t })
	t.runsOn.Store(to)
	w.mu.Unlock()
	watched := w.watched.Load()
	to.do(func() { to.adopt(t, demands, watched) })
	return true
}

// adopt takes over a task from another worker, with the queries that wait for it.
func (w *worker) adopt(t *assignedTask, demands []*commitDemand, watched int64) {
	w.add(t)
	w.demands = append(w.demands, demands...)
	w.watched.Store(max(watched, w.watched.Load()))
	// If this worker has replaced its transactional producer, the new producer may not be initialized yet, so
	// initialize it in the background. The error can be ignored here, because awaitTransaction also reports a failure
	// to the worker's goroutine.
	if w.out.txn != nil {
		w.app.wg.Go(func() { _ = w.awaitTransaction(w.app.hard) })
	}
	w.app.stats.moves.Add(1)
	w.resume(t)
	w.stopMisplaced(t)
}

// resume lets a task continue after a completed or cancelled move.
func (w *worker) resume(t *assignedTask) {
	t.move = staying
	for _, fn := range t.deferred {
		t.do(fn)
	}
	if t.deferred = nil; t.halted() {
		return
	}
	w.updateTick(t)
	t.queued.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.ready, t) {
		w.ready = append(w.ready, t)
	}
	signal(w.wake)
}
