// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"
)

// A workerPool holds the workers of an instance and decides which of them runs a task.
type workerPool struct {
	app     *App
	all     []*worker // set before App.joined is closed
	sharing sharing
}

// leastLoaded returns the worker with the fewest tasks. The caller holds App.mu.
func (wp *workerPool) leastLoaded() *worker {
	return slices.MinFunc(wp.all, func(x, y *worker) int { return x.load - y.load })
}

// placeOf returns the worker that should run a task at the moment: see worker_sharing.go.
func (wp *workerPool) placeOf(t *assignedTask) *worker {
	if w := t.pinned.Load(); w != nil {
		return w
	}
	if wp.sharing.on.Load() {
		return wp.sharedWorker(t.sub)
	}
	return t.home
}

// placeTasks makes all workers move the tasks that belong elsewhere.
func (wp *workerPool) placeTasks() {
	for _, w := range wp.all {
		w.do(func() { w.stopMisplaced(w.tasks...) })
	}
}

// closeProducers closes all producers permanently, which unblocks workers that wait for room in their producer.
func (wp *workerPool) closeProducers() {
	for _, w := range wp.all {
		w.out.close()
	}
}

// wakeWaiting wakes the workers that wait for memory, if some is free.
func (wp *workerPool) wakeWaiting() {
	a := wp.app
	if !a.memory.waited.Load() || a.memory.budget.Full() || !a.memory.waited.Swap(false) {
		return
	}
	for _, w := range wp.all {
		signal(w.wake)
	}
}

// trimInterval is the minimum time between two passes of trimCaches.
const trimInterval = 100 * time.Millisecond

// trimCaches makes all workers trim their stores' caches if the memory budget is tight. An idle store would otherwise
// keep its cache while other stores need the memory.
func (wp *workerPool) trimCaches(now time.Time) {
	if !wp.app.memory.budget.Crowded() || !wp.app.memory.trimmed.due(now, trimInterval) {
		return
	}
	for _, w := range wp.all {
		if !w.trimming.Swap(true) {
			w.do(w.trim)
		}
	}
}

func (w *worker) trim() {
	w.trimming.Store(false)
	for _, t := range w.tasks {
		t.stores.Trim()
		t.noteStateBytes()
	}
}
