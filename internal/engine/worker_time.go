// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/task"
)

// A worker may have a thousand tasks and only a few records for one of them. So it visits all tasks only when
// worker.tickAt shows that one may be due. All code that runs a task must call updateTick afterwards.

// dueAt returns when the task's next punctuation is due or its wait for an input ends, in ms since the Unix epoch.
func (t *assignedTask) dueAt() int64 {
	if t.halted() {
		return task.Never
	}
	return min(t.task.NextWall(), t.task.NextRun())
}

func (w *worker) updateTick(tasks ...*assignedTask) {
	for _, t := range tasks {
		w.tickAt = min(w.tickAt, t.dueAt())
	}
}

// untilDue returns how long the worker may sleep: until the next commit or punctuation, or the end of a task's wait for
// an input. A commit in flight wakes the worker itself.
func (w *worker) untilDue(now time.Time) time.Duration {
	d := w.app.cfg.CommitInterval
	if w.inFlight == nil {
		d = w.commitDue(now, true).Sub(now)
		if !w.demandedAt.IsZero() {
			d = min(d, w.demandedAt.Sub(now))
		}
		if !w.flushBy.IsZero() {
			d = min(d, w.flushAt.Sub(now))
		}
	}
	if w.app.paused.Load() || w.producerFull {
		return max(d, 0)
	}
	if w.tickAt != task.Never {
		d = min(d, time.UnixMilli(w.tickAt).Sub(now))
	}
	return max(d, 0)
}

// tick runs the wall-clock punctuations that are due, and schedules the tasks whose wait has ended.
func (w *worker) tick(now time.Time) {
	if invariant.Enabled {
		for _, t := range w.tasks {
			invariant.Check(w.tickAt <= 0 || w.tickAt <= t.dueAt(), "a task is due before its worker's next tick")
		}
	}
	ms := now.UnixMilli()
	if ms < w.tickAt {
		return
	}
	next := task.Never
	for _, t := range w.tasks {
		if t.halted() {
			continue
		}
		if t.task.NextRun() <= ms {
			t.retrySchemas(ms)
			t.schedule()
		}
		if t.task.NextWall() <= ms {
			if _, err := t.task.Punctuate(ms); err != nil {
				w.fail(err)
				return
			}
			if w.afterRun(t); t.task.Unfinished() {
				t.schedule()
			}
			if w.spreadIfBehind(time.Now()) { // the other tasks punctuate on their home workers
				w.tickAt = 0
				return
			}
		}
		next = min(next, t.dueAt())
	}
	w.tickAt = next
}
