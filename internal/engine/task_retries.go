// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/task"
)

const (
	// retrySlice is how long a worker retries postponed records before it returns to new records and commits. It is
	// well below sliceTime, the limit on a task's whole turn.
	retrySlice = sliceTime / 4
	// rowOverhead is the bytes that are reserved for the key and the batch encoding when a postponed record is stored
	// as a row, so that the row fits into a changelog record.
	rowOverhead = 128
)

// retrying returns the callbacks for one task's RetryLater policies. They log at most one line per warnInterval.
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
