// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/commitpacing"
	"github.com/millrace/millrace/internal/plan"
)

// This file tells package commitpacing whether anybody can see a worker's uncommitted work. That is so if
//
//   - a task has written a record for a consumer, or has an operator with side effects or with cached updates,
//   - a result downstream of a repartition topic waits for a task's commit, or
//   - the instance has served a query recently.
//
// The results of a backlog are late anyway, so a worker with more records to process counts only side effects and queries.

// The commit policy under exactly-once, if Config.CommitInterval is not set.
var defaultCommitPolicy = commitpacing.Policy{Interval: 200 * time.Millisecond, UnseenInterval: time.Second, Burst: 4}

// maxFetchPeriod bounds the time that records wait at the broker in a steady flow.
const maxFetchPeriod = 100 * time.Millisecond

// endCommitInterval is the time between the commits of an idle worker while a run to an end waits for them.
const endCommitInterval = 25 * time.Millisecond

// commitPolicy returns the policy for a Config whose defaults are not set yet.
func (c *Config) commitPolicy() commitpacing.Policy {
	interval := c.CommitInterval
	if interval == 0 && c.Guarantee == ExactlyOnce {
		return defaultCommitPolicy
	}
	setDefault(&interval, 30*time.Second)
	return commitpacing.Policy{Interval: interval, UnseenInterval: interval}
}

// fetchPeriod returns the time between two fetches in a steady flow, or 0 to follow the linger. Under exactly-once
// nobody sees a result before its commit, so records may as well wait at the broker, unless they have side effects.
func (a *App) fetchPeriod() time.Duration {
	if a.cfg.Guarantee != ExactlyOnce || a.sideEffects {
		return 0
	}
	return min(a.cfg.CommitInterval/2, maxFetchPeriod)
}

// commitDue returns when the worker's next commit is due. idle reports that the worker has nothing else to do.
func (w *worker) commitDue(now time.Time, idle bool) time.Time {
	awaited := w.visible && (idle || w.app.sideEffects)
	work := commitpacing.Work{Visible: awaited || w.app.parts.queried() || w.isWatched(now), Requested: len(w.demands) > 0}
	switch {
	case !idle:
	case !slices.ContainsFunc(w.active, func(t *assignedTask) bool { return t.touched }):
		work.Visible = true // keeps the intervals short, so that the next record does not find one long overdue
	default:
		// An early commit would gain nothing without a transaction, and would split updates that could be coalesced.
		work.Complete = w.out.txn != nil && len(w.coalescing) == 0 &&
			!slices.ContainsFunc(w.calling, func(t *assignedTask) bool { return t.task.Busy() })
	}
	due := w.pacer.Due(work)
	if idle && w.app.ender != nil {
		for _, t := range w.active {
			if soon := t.frozenAt.Add(endCommitInterval); t.touched && t.task.EndAwaitsCommit() && soon.Before(due) {
				due = soon
			}
		}
	}
	return due
}

// planVisibility sets the stream time from which somebody can see the task's next commit, even if the task writes no
// record for a consumer.
func (t *assignedTask) planVisibility() {
	if t.visibleAt = plan.NoTime; !t.task.Folds() && !t.sub.HasSideEffects() {
		t.visibleAt = t.sub.AwaitedAt(t.task.StreamTime())
	}
}
