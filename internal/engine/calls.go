// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A task with concurrent steps commits only when it holds no record, so offsets, stores and results always agree.
// When a commit is due, the task stops taking records, and the worker serves other tasks until the calls have ended.
// Under exactly-once all tasks of the worker commit together, after the last call.

const (
	// Goroutines fall idle while a commit waits for the last calls. So a task with a backlog then works for
	// workAfterWait times as long before its next commit, but at most for longestWork.
	workAfterWait = 10
	longestWork   = 10 * time.Second
	// longWait is a wait for calls that the log is told of.
	longWait = 10 * time.Second
)

// collect sends on the results of calls that have ended.
func (w *worker) collect() {
	for _, s := range w.calling {
		if s.discarded || !s.task.Busy() {
			continue
		}
		now := time.Now().UnixMilli()
		moved, err := s.task.Collect(now)
		if err != nil {
			w.failed(err)
			return
		}
		if w.expect(s); moved {
			w.ran(s)
			s.offer()
		}
	}
}

// commitCalling goes on with commits that wait for calls, and starts those that tasks ask for.
func (w *worker) commitCalling() {
	var due []*slot
	for _, s := range w.calling {
		if !s.discarded && (s.task.Sealing() || s.task.WantsCommit()) {
			due = append(due, s)
		}
	}
	if len(due) > 0 && w.inFlight == nil {
		w.startCommit(due)
	}
}

// withoutCalls returns the slots that can be sealed now. The others take no more records, unless their commit is put off.
func (w *worker) withoutCalls(slots []*slot, now time.Time) ([]*slot, error) {
	pressed := w.dirty >= w.openBytes() || w.shouldCommitEarly()
	urgent := func(s *slot) bool { return pressed || s.halted() || s.task.Sealing() || s.task.WantsCommit() }
	putOff := func(s *slot) bool {
		return now.Before(s.workUntil) && !urgent(s) && s.task.Busy() && (s.pending() > 0 || s.behind())
	}
	if w.txn != nil && slices.ContainsFunc(slots, putOff) && !slices.ContainsFunc(slots, urgent) {
		return nil, nil
	}
	var ready []*slot
	for _, s := range slots {
		if s.pool != nil && (w.txn != nil || !putOff(s)) {
			if err := s.beginSeal(now); err != nil {
				return nil, err
			}
		}
		if !s.task.Busy() {
			ready = append(ready, s)
		}
	}
	if w.txn == nil || len(ready) == len(slots) {
		return ready, nil
	}
	for _, s := range w.calling { // new calls of other tasks would prolong the wait
		if err := s.beginSeal(now); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (s *slot) beginSeal(now time.Time) error {
	if s.discarded || s.task.Sealing() {
		return nil
	}
	s.sealBegan = now
	s.touch()
	return s.task.BeginSeal()
}

// resumeCalls lets a task go on that was sealed.
func (w *worker) resumeCalls(s *slot, now time.Time) {
	waited := now.Sub(s.sealBegan)
	if waited >= longWait {
		w.app.log.Warn("a commit has waited long for calls to end", "task", s.id, "waited", waited)
	}
	s.workUntil = now.Add(min(workAfterWait*waited, longestWork, w.app.cfg.SessionTimeout/4))
	s.offer()
	s.endWaits()
}

// longestCall is how long the tries of one record may take in n, with the waits between them; 0 without a time-out.
func longestCall(n *plan.Node, policies *plan.Policies) time.Duration {
	if n.Calls == nil || n.Calls.Timeout == 0 {
		return 0
	}
	p := n.Policy
	if p == nil {
		p = &policies[plan.Processing]
	}
	tries := min(float64(n.Calls.Timeout)*(1+float64(max(p.Retries, 0))), float64(longestTransaction))
	return time.Duration(tries) + time.Duration(task.LongestWait(p, longestTransaction.Milliseconds()))*time.Millisecond
}

// warnOfLongCalls names the steps in which one record can outlast a transaction.
func warnOfLongCalls(log *slog.Logger, p *plan.Plan, policies *plan.Policies, transaction time.Duration) {
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			if longest := longestCall(n, policies); longest >= transaction {
				log.Warn("the tries of a call can outlast a transaction, which is then repeated: lower the time-out or the retries, or raise SessionTimeout",
					"step", task.Describe(n), "tries", longest, "transaction", transaction)
			}
		}
	}
}
