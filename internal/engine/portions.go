// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync/atomic"
	"time"
)

// A task that is unfinished (task/portions.go) gets a portion in each of its turns, so the worker commits, waits for room and
// runs its other tasks as between slices of records. Meanwhile the task shows the position that it had before
// the record: lag, queries and the readers of its hops wait for all results.

const (
	// memoryPerRow is a worker's part of the memory limit, in bytes, for each row of a portion. A deleted row takes a tenth of it.
	memoryPerRow              = 4 << 10
	leastPortion, mostPortion = 1 << 10, 1 << 16
	// loggedPortion is the one with which the log tells of them.
	loggedPortion = 8
)

func (a *App) portionRows() int {
	return int(min(max(a.memory.limit/int64(len(a.workers))/memoryPerRow, leastPortion), mostPortion))
}

// A portionRun counts the portions that an unfinished task has had in a row.
type portionRun struct {
	count atomic.Int64
	began time.Time
}

// runPortion gives an unfinished task its turn.
func (w *worker) runPortion(s *slot, now time.Time) {
	if err := s.task.Continue(now.UnixMilli()); err != nil {
		w.failed(err)
		return
	}
	w.ran(s)
	w.app.trimCaches(now)
	if !s.task.Unfinished() {
		if n := s.portions.count.Swap(0); n >= loggedPortion {
			w.app.log.Info("the due rows are sent on", "task", s.id, "portions", n+1, "took", time.Since(s.portions.began))
		}
		w.notePositions(s)
		s.endWaits()
		return
	}
	switch s.portions.count.Add(1) {
	case 1:
		s.portions.began = now
	case loggedPortion:
		w.app.log.Info("many rows are due at once: the task's records wait while it sends them on", "task", s.id, "rows_per_portion", w.app.portionRows())
	}
}

// holdPositions has a task that starts unfinished show its last records as not processed.
func (s *slot) holdPositions() {
	for _, in := range s.inputs() {
		if at := in.committed.Load(); at > 0 {
			in.position.Store(at - 1)
			in.committed.Store(at - 1)
		}
	}
}
