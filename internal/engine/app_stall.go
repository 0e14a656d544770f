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
	// stallAfter is how long a commit may be overdue: more than the failure of a broker costs.
	stallAfter         = 15 * time.Second
	stallCheckInterval = 2 * time.Second // between two looks at the tasks
	stallLogInterval   = time.Minute     // between two warnings
)

// A Stall is a time in which tasks have input and commit nothing.
type Stall struct {
	Tasks int           // how many
	Task  assign.TaskID // the one with the most telling cause
	Since time.Time     // of that task
	Cause StallCause
}

// String describes the stall in a line.
func (s *Stall) String() string {
	return fmt.Sprintf("task %s has input and has committed nothing for %s: %s", s.Task, time.Since(s.Since).Round(time.Second), s.Cause)
}

// A StallCause is what a stalled task waits for. A higher one may be the reason for lower ones in other tasks.
type StallCause int

// The causes of a stall.
const (
	StalledByOthers StallCause = iota
	StalledInStep
	StalledInCommit
)

// String names the cause in words.
func (c StallCause) String() string {
	return [...]string{
		StalledByOthers: "it waits for its calls, or for another task of its worker",
		StalledInStep:   "a step does not return from a record",
		StalledInCommit: "its commit waits for the brokers",
	}[c]
}

// activity is what a worker reports of a task, so that a stall shows even if the worker is stuck.
type activity struct {
	inSlice     atomic.Bool // it is processing records
	uncommitted atomic.Bool // it has done something that is not committed
	committing  atomic.Bool
	commits     atomic.Int64

	// Owned by watchStalls.
	seen  int64     // commits
	since time.Time // of the first look that found work after that commit; zero: there was none
}

// committed notes the end of a commit. more says that the task has gone on meanwhile.
func (v *activity) committed(more bool) {
	v.committing.Store(false)
	v.uncommitted.Store(more)
	v.commits.Add(1)
}

// check returns for how long the task has had work without a commit, and what it waits for.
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

// Stall returns the present stall, or nil.
func (a *App) Stall() *Stall { return a.stalls.current.Load() }

// run keeps App.stall up to date, and logs it. The retries and calls that the program allows are no stall, and
// neither is a quota.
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
