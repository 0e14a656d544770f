// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
)

const (
	// stallAfter is how long a commit may be overdue before its task counts as stalled. It exceeds the delay that a
	// broker failure causes.
	stallAfter         = 15 * time.Second
	stallCheckInterval = 2 * time.Second
	stallLogInterval   = time.Minute
)

// A Stall is a period in which tasks have input but do not commit.
type Stall struct {
	Tasks int           // the number of stalled tasks
	Task  assign.TaskID // the stalled task whose StallCause has the highest value
	Since time.Time     // when that task stalled
	Cause StallCause
}

// String describes the stall in one line.
func (s *Stall) String() string {
	return fmt.Sprintf("task %s has input and has committed nothing for %s: %s", s.Task, time.Since(s.Since).Round(time.Second), s.Cause)
}

// A StallCause is the reason why a task is stalled. A task with a higher value may be what stalls the other tasks.
type StallCause int

// The causes of a stall.
const (
	StalledByOthers StallCause = iota
	StalledInStep
	StalledInCommit
)

// String describes the cause.
func (c StallCause) String() string {
	return [...]string{
		StalledByOthers: "it waits for its calls, or for another task of its worker",
		StalledInStep:   "an operator does not return from a record",
		StalledInCommit: "its commit waits for the brokers",
	}[c]
}

// activity is published by a task's worker, so that a stall can be detected even if the worker is stuck.
type activity struct {
	inSlice     atomic.Bool // the task is processing records
	uncommitted atomic.Bool // the task has uncommitted work
	committing  atomic.Bool
	commits     atomic.Int64

	// Owned by the stallDetector.
	seen  int64     // the last value of commits
	since time.Time // when check first found new work after the last commit; zero: not yet
}

// committed records the end of a commit. The argument more is true if the task has new uncommitted work.
func (v *activity) committed(more bool) {
	v.committing.Store(false)
	v.uncommitted.Store(more)
	v.commits.Add(1)
}

// check returns how long the task has had work without a commit, and why.
func (v *activity) check(now time.Time) (time.Duration, StallCause) {
	commits, inSlice := v.commits.Load(), v.inSlice.Load()
	if !inSlice && !v.uncommitted.Load() {
		v.since = time.Time{}
		return 0, StalledByOthers
	}
	if commits != v.seen || v.since.IsZero() {
		v.seen, v.since = commits, now
	}
	cause := StalledByOthers
	if inSlice {
		cause = StalledInStep
	}
	if v.committing.Load() {
		cause = StalledInCommit
	}
	return now.Sub(v.since), cause
}

// A stallDetector finds tasks that have input and do not commit.
type stallDetector struct {
	app     *App
	current atomic.Pointer[Stall]
}

// Stall returns the current stall, or nil.
func (a *App) Stall() *Stall { return a.stalls.current.Load() }

// run keeps d.current up to date and logs stalls. Retries and asynchronous calls do not count as a stall while they
// stay within their configured time limits. Neither does throttling by a broker quota.
func (d *stallDetector) run(ctx context.Context) {
	a := d.app
	defer d.current.Store(nil)
	limit := a.cfg.CommitInterval + maxRetryTime(a.plan, &a.cfg.Policies) + stallAfter
	tick := time.NewTicker(stallCheckInterval)
	defer tick.Stop()
	var warned time.Time
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		stall := d.find(now, limit)
		switch before := d.current.Swap(stall); {
		case stall == nil && before != nil:
			a.log.Info("no task is stalled any more")
		case stall != nil && (before == nil || now.Sub(warned) >= stallLogInterval):
			warned = now
			a.log.Warn("tasks are stalled: they have input and commit nothing",
				"tasks", stall.Tasks, "task", stall.Task.String(), "for", now.Sub(stall.Since).Round(time.Second), "cause", stall.Cause.String())
		}
	}
}

func (d *stallDetector) find(now time.Time, limit time.Duration) *Stall {
	a := d.app
	a.mu.Lock()
	defer a.mu.Unlock()
	var stall Stall
	for _, t := range a.tasks.sorted() {
		if a.throttle.active() {
			t.activity.since = time.Time{}
		}
		waited, cause := t.activity.check(now)
		if waited < limit {
			continue
		}
		if stall.Tasks++; stall.Tasks == 1 || cause > stall.Cause {
			stall.Task, stall.Since, stall.Cause = t.id, now.Add(-waited), cause
		}
	}
	if stall.Tasks == 0 {
		return nil
	}
	return &stall
}
