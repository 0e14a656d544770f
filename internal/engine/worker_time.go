// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/task"
)

// A worker may have a thousand tasks, and a few records for one of them. So it visits all only when worker.tickAt says
// that one may have something due. Whatever has run a task calls expect.

// dueAt is when the task has a punctuation or ends its wait for an input, in ms since the Unix epoch.
func (s *slot) dueAt() int64 {
	if s.halted() {
		return task.Never
	}
	return min(s.task.NextWall(), s.task.NextRun())
}

func (w *worker) expect(slots ...*slot) {
	for _, s := range slots {
		w.tickAt = min(w.tickAt, s.dueAt())
	}
}

// untilDue is the time to the next commit or punctuation, or to the end of a task's
// wait for an input. A commit in flight wakes the worker itself.
func (w *worker) untilDue(now time.Time) time.Duration {
	d := w.app.cfg.CommitInterval
	if w.inFlight == nil {
		d = w.lastCommit.Add(d).Sub(now)
		if !w.demandedAt.IsZero() {
			d = min(d, w.demandedAt.Sub(now))
		}
		if !w.flushBy.IsZero() {
			d = min(d, w.flushAt.Sub(now))
		}
		if at, ok := w.mayCommitAt(); ok {
			d = min(d, at.Sub(now))
		}
	}
	if w.app.paused.Load() || w.laneFull {
		return max(d, 0)
	}
	if w.tickAt != task.Never {
		d = min(d, time.UnixMilli(w.tickAt).Sub(now))
	}
	return max(d, 0)
}

// tick tells the tasks the time, if one may have something due.
func (w *worker) tick(now time.Time) {
	if invariant.Enabled {
		for _, s := range w.slots {
			invariant.Check(w.tickAt <= 0 || w.tickAt <= s.dueAt(), "a task is due before its worker's next tick")
		}
	}
	ms := now.UnixMilli()
	if ms < w.tickAt {
		return
	}
	next := task.Never
	for _, s := range w.slots {
		if s.halted() {
			continue
		}
		if s.task.NextRun() <= ms {
			s.retrySchemas(ms)
			s.offer()
		}
		if s.task.NextWall() <= ms {
			if _, err := s.task.Punctuate(ms); err != nil {
				w.failed(err)
				return
			}
			if w.ran(s); s.task.Unfinished() {
				s.offer()
			}
			if w.spreadIfBehind(time.Now()) { // the other tasks punctuate at home
				w.tickAt = 0
				return
			}
		}
		next = min(next, s.dueAt())
	}
	w.tickAt = next
}
