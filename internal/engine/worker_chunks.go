// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync/atomic"
	"time"
)

// One record can make very many results due, for example by closing millions of windows. The task is then "unfinished"
// (task.Task.Unfinished), and emits the results in chunks. Between chunks the worker commits, waits for memory and runs
// other tasks. Meanwhile the task reports that record as unprocessed, so that lag, queries and downstream tasks wait
// for all results.

const (
	// A chunk has one row per memoryPerRow bytes of a worker's share of the memory limit. Until its commit, the
	// deletion of a row takes about a tenth of memoryPerRow.
	memoryPerRow               = 4 << 10
	minChunkRows, maxChunkRows = 1 << 10, 1 << 16
	// logAfterChunks is the least number of consecutive chunks that is logged.
	logAfterChunks = 8
)

func (wp *workerPool) chunkRows() int {
	return int(min(max(wp.app.memory.limit/int64(len(wp.all))/memoryPerRow, minChunkRows), maxChunkRows))
}

// A chunkRun counts the consecutive chunks of an unfinished task.
type chunkRun struct {
	count atomic.Int64
	began time.Time
}

// runChunk lets an unfinished task emit one chunk.
func (w *worker) runChunk(t *assignedTask, now time.Time) {
	if err := t.task.Continue(now.UnixMilli()); err != nil {
		w.fail(err)
		return
	}
	w.afterRun(t)
	w.app.workers.trimCaches(now)
	if !t.task.Unfinished() {
		if n := t.chunks.count.Swap(0); n >= logAfterChunks {
			w.app.log.Info("the due rows were emitted", "task", t.id, "portions", n+1, "took", time.Since(t.chunks.began))
		}
		t.notePositions()
		t.retryWaiting()
		return
	}
	switch t.chunks.count.Add(1) {
	case 1:
		t.chunks.began = now
	case logAfterChunks:
		w.app.log.Info("many rows are due at once: the task's input waits while it emits them", "task", t.id, "rows_per_portion", w.app.workers.chunkRows())
	}
}

// holdPositions moves the reported position of each input back by one, for a task that is unfinished at its start.
func (t *assignedTask) holdPositions() {
	for _, in := range t.inputs() {
		if at := in.committed.Load(); at > 0 {
			in.position.Store(at - 1)
			in.committed.Store(at - 1)
		}
	}
}
