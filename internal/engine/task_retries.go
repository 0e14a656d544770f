// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/task"
)

const (
	// retrySlice is how long a worker retries records before it turns to new ones and to commits. It is well below
	// sliceTime, in which it counts.
	retrySlice = sliceTime / 4
	// rowOverhead is the room for the key of a waiting record's row, and for the framing of its record and batch.
	rowOverhead = 128
)

// retrying returns what the steps of one task need to retry later. They log a line in warnEvery at most.
func (ts *taskStarter) retrying() task.Retrying {
	a := ts.app
	var told time.Time
	unlogged := 0
	return task.Retrying{
		Report: func(e *task.RecordError, wait time.Duration) {
			if time.Since(told) < warnInterval {
				unlogged++
				return
			}
			a.log.Warn("a record has failed and is tried again later", "task", e.Task, "topic", e.Topic, "partition", e.Partition,
				"offset", e.Offset, "step", e.Node, "err", e.Err, "wait", wait, "others", unlogged)
			told, unlogged = time.Now(), 0
		},
		Overdue: func(since int64) bool { return time.Since(time.UnixMilli(since)) >= retrySlice },
		MaxRow:  func(store string) int { return a.maxRecord(a.plan.Changelog(store)) - rowOverhead },
	}
}
