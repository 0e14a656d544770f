// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A concurrent operator runs a user function on other goroutines; each run is a "call". A task with such operators
// commits only when no call is in flight, so that offsets, stores and results always agree. When a commit is due, the
// task stops taking records, and the worker serves other tasks until the calls have returned. Under exactly-once all
// tasks of the worker commit together, after the last call.

const (
	// An operator's goroutines sit idle while a commit waits for the last calls. To limit that loss, a task with a
	// backlog postpones its next commit by workAfterWait times the wait, and by at most maxWorkTime.
	workAfterWait = 10
	maxWorkTime   = 10 * time.Second
	// longWait is how long a commit may wait for calls before a warning is logged.
	longWait = 10 * time.Second
)

// collectCalls forwards the results of calls that have returned.
func (w *worker) collectCalls() {
	for _, t := range w.calling {
		if t.discarded || !t.task.Busy() {
			continue
		}
		now := time.Now().UnixMilli()
		moved, err := t.task.Collect(now)
		if err != nil {
			w.fail(err)
			return
		}
		if w.updateTick(t); moved {
			w.afterRun(t)
			t.schedule()
		}
	}
}

// commitCalling continues the commits that wait for calls, and starts the commits that tasks request.
func (w *worker) commitCalling() {
	var due []*assignedTask
	for _, t := range w.calling {
		if !t.discarded && (t.task.Sealing() || t.task.WantsCommit()) {
			due = append(due, t)
		}
	}
	if len(due) > 0 && w.inFlight == nil {
		w.startCommit(due)
	}
}

// withoutCalls returns the tasks that can be committed now, because they have no call in flight. The other tasks stop
// taking records, unless their commit is postponed.
func (w *worker) withoutCalls(tasks []*assignedTask, now time.Time) ([]*assignedTask, error) {
	underPressure := w.dirty >= w.openBytes() || w.shouldCommitEarly()
	urgent := func(t *assignedTask) bool {
		return underPressure || t.halted() || t.task.Sealing() || t.task.WantsCommit()
	}
	postponed := func(t *assignedTask) bool {
		return now.Before(t.workUntil) && !urgent(t) && t.task.Busy() && (t.pending() > 0 || t.behind())
	}
	if w.out.txn != nil && slices.ContainsFunc(tasks, postponed) && !slices.ContainsFunc(tasks, urgent) {
		return nil, nil
	}
	var ready []*assignedTask
	for _, t := range tasks {
		if t.pool != nil && (w.out.txn != nil || !postponed(t)) {
			if err := t.beginFreeze(now); err != nil {
				return nil, err
			}
		}
		if !t.task.Busy() {
			ready = append(ready, t)
		}
	}
	if w.out.txn == nil || len(ready) == len(tasks) {
		return ready, nil
	}
	for _, t := range w.calling { // new calls of other tasks would prolong the wait
		if err := t.beginFreeze(now); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (t *assignedTask) beginFreeze(now time.Time) error {
	if t.discarded || t.task.Sealing() {
		return nil
	}
	t.freezeBegan = now
	t.touch()
	return t.task.BeginSeal()
}

// resumeCalls lets a task take records again once its commit has begun.
func (t *assignedTask) resumeCalls(now time.Time) {
	waited := now.Sub(t.freezeBegan)
	if waited >= longWait {
		t.app.log.Warn("a commit has waited long for calls to end", "task", t.id, "waited", waited)
	}
	t.workUntil = now.Add(min(workAfterWait*waited, maxWorkTime, t.app.cfg.SessionTimeout/4))
	t.schedule()
	t.retryWaiting()
}

// maxCallTime returns how long all attempts for one record may take in the operator n, including the waits between
// them. It returns 0 if the operator has no timeout.
func maxCallTime(n *plan.Node, policies *plan.Policies) time.Duration {
	if n.Calls == nil || n.Calls.Timeout == 0 {
		return 0
	}
	p := n.Policy
	if p == nil {
		p = &policies[plan.Processing]
	}
	tries := min(float64(n.Calls.Timeout)*(1+float64(max(p.Retries, 0))), float64(maxTransactionTimeout))
	return time.Duration(tries) + time.Duration(task.LongestWait(p, maxTransactionTimeout.Milliseconds()))*time.Millisecond
}

// warnOfLongCalls warns of operators in which one record can outlast a transaction.
func warnOfLongCalls(log *slog.Logger, p *plan.Plan, policies *plan.Policies, transaction time.Duration) {
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			if longest := maxCallTime(n, policies); longest >= transaction {
				log.Warn("the attempts of a call can outlast a transaction, which is then repeated: lower the timeout or the retries, or raise SessionTimeout",
					"step", task.Describe(n), "tries", longest, "transaction", transaction)
			}
		}
	}
}
