// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/task"
)

const (
	// retrySlice is how long a worker retries records before it returns to new records and commits. It counts toward
	// sliceTime, and so is well below that.
	retrySlice = sliceTime / 4
	// rowOverhead is reserved in the row of a record that waits for a retry: for its key, and for record and batch
	// framing.
	rowOverhead = 128
)

// retrying returns the hooks for one task's RetryLater policies. They log at most one line per warnInterval.
func (ts *taskStarter) retrying() task.Retrying {
	a := ts.app
	var logged time.Time
	unlogged := 0
	return task.Retrying{
		Report: func(e *task.RecordError, wait time.Duration) {
			if time.Since(logged) < warnInterval {
				unlogged++
				return
			}
			a.log.Warn("a record has failed and is tried again later", "task", e.Task, "topic", e.Topic, "partition", e.Partition,
				"offset", e.Offset, "step", e.Node, "err", e.Err, "wait", wait, "others", unlogged)
			logged, unlogged = time.Now(), 0
		},
		Overdue: func(since int64) bool { return time.Since(time.UnixMilli(since)) >= retrySlice },
		MaxRow:  func(store string) int { return a.maxRecord(a.plan.Changelog(store)) - rowOverhead },
	}
}
