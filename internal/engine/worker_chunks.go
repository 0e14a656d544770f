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
	memoryPerRow               = 4 << 10
	minChunkRows, maxChunkRows = 1 << 10, 1 << 16
	// logAfterChunks is the one with which the log tells of them.
	logAfterChunks = 8
)

func (wp *workerPool) chunkRows() int {
	return int(min(max(wp.app.memory.limit/int64(len(wp.all))/memoryPerRow, minChunkRows), maxChunkRows))
}

// A chunkRun counts the portions that an unfinished task has had in a row.
type chunkRun struct {
	count atomic.Int64
	began time.Time
}

// runChunk gives an unfinished task its turn.
func (w *worker) runChunk(t *assignedTask, now time.Time) {
	if err := t.task.Continue(now.UnixMilli()); err != nil {
		w.fail(err)
		return
	}
	w.afterRun(t)
	w.app.workers.trimCaches(now)
	if !t.task.Unfinished() {
		if n := t.chunks.count.Swap(0); n >= logAfterChunks {
			w.app.log.Info("the due rows are sent on", "task", t.id, "portions", n+1, "took", time.Since(t.chunks.began))
		}
		t.notePositions()
		t.retryWaiting()
		return
	}
	switch t.chunks.count.Add(1) {
	case 1:
		t.chunks.began = now
	case logAfterChunks:
		w.app.log.Info("many rows are due at once: the task's records wait while it sends them on", "task", t.id, "rows_per_portion", w.app.workers.chunkRows())
	}
}

// holdPositions has a task that starts unfinished show its last records as not processed.
func (t *assignedTask) holdPositions() {
	for _, in := range t.inputs() {
		if at := in.committed.Load(); at > 0 {
			in.position.Store(at - 1)
			in.committed.Store(at - 1)
		}
	}
}
