// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/task"
)

// A worker may have a thousand tasks, and visiting them all after every few records would be costly. So worker.tickAt
// holds the earliest time at which any task may be due. All code that runs a task must call updateTick afterwards.

// dueAt returns the earlier of two times, in ms since the Unix epoch: when the task's next punctuation (a periodic
// callback) is due, and when the task stops waiting for an empty input.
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

// untilDue returns how long the worker may sleep before a commit, a flush or a task is due. It ignores commits and
// flushes while a commit is in flight, because the end of that commit wakes the worker.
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
	if w.app.isStill() || w.producerFull {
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
			if w.spreadIfBehind(time.Now()) { // the remaining tasks move to other workers, and punctuate there
				w.tickAt = 0
				return
			}
		}
		next = min(next, t.dueAt())
	}
	w.tickAt = next
}
