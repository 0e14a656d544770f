// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/load"
	"github.com/millrace/millrace/internal/plan"
)

// Under a light load the tasks of each sub-topology share a worker; package load says when. Sub-topologies stay apart
// while there are workers for them. So one job holds up no other, and a step that folds delays no commit of the steps before it.

// sharing is the state that the workers have in common.
type sharing struct {
	allowed bool
	on      atomic.Bool // the judge's word; written under App.mu
	judge   load.Judge  // guarded by App.mu
}

// mayShare reports whether the tasks of a plan may ever share workers. Calls, and the waits between the tries of a
// record, would hold up all tasks of a shared worker.
func mayShare(p *plan.Plan, cfg *Config) bool {
	if !cfg.ShareWorkers || maxRetryTime(p, &cfg.Policies) > 0 {
		return false
	}
	return !slices.ContainsFunc(p.Subs, func(sub *plan.Sub) bool { return len(sub.Concurrent()) > 0 })
}

// sharedWorker returns the worker that the tasks of a sub-topology share.
func (wp *workerPool) sharedWorker(sub *plan.Sub) *worker {
	return wp.all[slices.Index(wp.app.plan.Subs, sub)%len(wp.all)]
}

// inUse returns among how many workers the bounds on uncommitted state are divided.
func (wp *workerPool) inUse() int64 {
	if wp.sharing.on.Load() {
		return int64(min(len(wp.all), len(wp.app.plan.Subs)))
	}
	return int64(len(wp.all))
}

// judgeLoad tells the judge of an event, and moves the tasks if its word changes. why is the cause of a spreading.
func (wp *workerPool) judgeLoad(why string, event func(j *load.Judge)) {
	a := wp.app
	if !wp.sharing.allowed {
		return
	}
	a.mu.Lock()
	event(&wp.sharing.judge)
	shared := wp.sharing.judge.Shared()
	changed := wp.sharing.on.Swap(shared) != shared
	a.mu.Unlock()
	switch {
	case !changed:
		return
	case shared:
		a.log.Info("the load is light: the tasks of each sub-topology share a worker")
	default:
		a.log.Info("tasks are spread over all workers", "cause", why)
	}
	wp.placeTasks()
}

// loadInterval is how often a worker that is awake calls watchLoad.
const loadInterval = 500 * time.Millisecond

// watchLoad has the judge look at all workers, if that is due.
func (wp *workerPool) watchLoad() {
	wp.judgeLoad("a worker is busy for half of the time", func(j *load.Judge) {
		now := time.Now()
		if !j.Due(now) {
			return
		}
		sums := make([]load.Sum, len(wp.all))
		for i, w := range wp.all {
			w.mu.Lock()
			sums[i] = w.spells.Take(now)
			w.mu.Unlock()
		}
		j.Look(now, sums, !j.Shared() && wp.hasTasksApart())
	})
}

// hasTasksApart reports whether the tasks of any sub-topology have different homes. Under App.mu.
func (wp *workerPool) hasTasksApart() bool {
	homes := map[*plan.Sub]*worker{}
	for _, t := range wp.app.tasks.byID {
		if home, ok := homes[t.sub]; ok && home != t.home {
			return true
		}
		homes[t.sub] = t.home
	}
	return false
}

// spreadIfBehind spreads the tasks if they share workers and this one does not keep up. It reports whether that is so.
func (w *worker) spreadIfBehind(now time.Time) bool {
	if !w.app.workers.sharing.on.Load() || !w.spells.Long(now) {
		return false
	}
	w.app.workers.judgeLoad("a worker does not keep up", func(j *load.Judge) { j.Spread(now) })
	return true
}

// spreadForFailure keeps the tasks spread while failures follow each other: each one restarts all tasks of its worker.
func (wp *workerPool) spreadForFailure(now time.Time) {
	wp.judgeLoad("tasks have failed", func(j *load.Judge) { j.Hold(now, failuresResetAfter) })
}

// beginBusy is called when the worker wakes up.
func (w *worker) beginBusy(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spells.Begin(now)
}

// endBusy is called before the worker sleeps. The spell goes on if tasks still have records.
func (w *worker) endBusy(now time.Time, records bool) {
	w.spreadIfBehind(now)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.ready) == 0 || w.app.paused.Load() {
		w.spells.End(now, records)
	}
}
