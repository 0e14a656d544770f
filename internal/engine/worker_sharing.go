// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/load"
	"github.com/millrace/millrace/internal/plan"
)

// Under a light load, tasks share a worker, and so a transaction. Package load decides when. The unit of sharing is a
// pipeline: sub-topologies that are connected by repartition topics. Pipelines stay on separate workers as long as there
// are enough, so that one does not hold up another.

// sharing holds the decision whether tasks share workers.
type sharing struct {
	allowed   bool
	pipeline  map[*plan.Sub]int // the number of each sub-topology's pipeline
	pipelines int
	on        atomic.Bool // the judge's decision; written under App.mu
	judge     load.Judge  // guarded by App.mu
}

// findPipelines numbers the pipelines of a plan from 0. A sub-topology with side effects may block for long, so it is a
// pipeline of its own.
func findPipelines(p *plan.Plan) (pipeline map[*plan.Sub]int, pipelines int) {
	pipeline = map[*plan.Sub]int{}
	var add func(s *plan.Sub)
	add = func(s *plan.Sub) {
		pipeline[s] = pipelines
		for _, other := range p.Subs {
			if _, found := pipeline[other]; !found && (feeds(s, other) || feeds(other, s)) && !s.HasSideEffects() && !other.HasSideEffects() {
				add(other)
			}
		}
	}
	for _, s := range p.Subs {
		if _, found := pipeline[s]; !found {
			add(s)
			pipelines++
		}
	}
	return pipeline, pipelines
}

// feeds reports whether writer writes a repartition topic of reader.
func feeds(writer, reader *plan.Sub) bool {
	return slices.ContainsFunc(reader.Sources, func(source *plan.Node) bool {
		return source.Internal && slices.ContainsFunc(writer.Nodes, func(n *plan.Node) bool { return n.Kind == plan.Sink && n.Topic == source.Topic })
	})
}

// mayShare reports whether the tasks of a plan may ever share workers. They may not if an operator makes asynchronous
// calls or waits between retries, because that would hold up all tasks of a shared worker.
func mayShare(p *plan.Plan, cfg *Config) bool {
	if !cfg.ShareWorkers || maxRetryTime(p, &cfg.Policies) > 0 {
		return false
	}
	return !slices.ContainsFunc(p.Subs, func(sub *plan.Sub) bool { return len(sub.Concurrent()) > 0 })
}

// sharedWorker returns the worker that the tasks of a sub-topology share with the rest of their pipeline.
func (wp *workerPool) sharedWorker(sub *plan.Sub) *worker {
	return wp.all[wp.sharing.pipeline[sub]%len(wp.all)]
}

// inUse returns the number of workers among which the limits on uncommitted state are divided.
func (wp *workerPool) inUse() int64 {
	if wp.sharing.on.Load() {
		return int64(min(len(wp.all), wp.sharing.pipelines))
	}
	return int64(len(wp.all))
}

// judgeLoad calls the function event with the judge, and moves the tasks if the judge's decision changes. The string
// why is logged as the cause if the tasks are spread over all workers.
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
		a.log.Info("the load is light: connected tasks share a worker")
	default:
		a.log.Info("tasks are spread over all workers", "cause", why)
	}
	wp.placeTasks()
}

// loadInterval is how often a busy worker calls watchLoad.
const loadInterval = 500 * time.Millisecond

// watchLoad passes the load of all workers to the judge, if a check is due.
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

// hasTasksApart reports whether any pipeline would use several workers without sharing. The caller holds App.mu.
func (wp *workerPool) hasTasksApart() bool {
	homes := map[int]*worker{}
	for _, t := range wp.app.tasks.byID {
		pipeline := wp.sharing.pipeline[t.sub]
		if home, ok := homes[pipeline]; ok && home != t.home {
			return true
		}
		homes[pipeline] = t.home
	}
	return false
}

// spreadIfBehind spreads the tasks over all workers if they share workers and w cannot keep up. It reports whether both
// conditions hold.
func (w *worker) spreadIfBehind(now time.Time) bool {
	if !w.app.workers.sharing.on.Load() || !w.spells.Long(now) {
		return false
	}
	w.app.workers.judgeLoad("a worker does not keep up", func(j *load.Judge) { j.Spread(now) })
	return true
}

// spreadForFailure keeps the tasks spread during a series of failures, because each failure restarts all tasks of a
// worker.
func (wp *workerPool) spreadForFailure(now time.Time) {
	wp.judgeLoad("tasks have failed", func(j *load.Judge) { j.Hold(now, failuresResetAfter) })
}

// beginBusy starts a busy period, when the worker wakes up.
func (w *worker) beginBusy(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spells.Begin(now)
}

// endBusy ends the busy period before the worker sleeps, unless tasks still have records.
func (w *worker) endBusy(now time.Time, records bool) {
	w.spreadIfBehind(now)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.ready) == 0 || w.app.isStill() {
		w.spells.End(now, records)
	}
}
