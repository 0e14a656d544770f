// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A worker commits only between the turns of its loop, and one record can make a turn last: it may close millions of
// windows. If the cluster aborts the transaction meanwhile, the tasks start again and come to the same record. So the
// transactions of the instance get more time from then on.

const (
	// recordTime is how long a record may take without its transaction being lost, beside the waits between its tries.
	// Readers of the results wait as long for an instance that dies and does not come back.
	recordTime = 30 * time.Second
	// longestTransaction is what brokers allow by default (transaction.max.timeout.ms).
	longestTransaction = 15 * time.Minute
)

// transactionTimeout is how long transactions may last at first: no longer than the group waits for an instance, so that none
// outlives the membership in which it began.
func transactionTimeout(p *plan.Plan, policies *plan.Policies, session time.Duration) time.Duration {
	return min(recordTime+longestTries(p, policies), session)
}

// longestTries is how long a record may wait for its tries or its calls, as far as a transaction can allow for that.
func longestTries(p *plan.Plan, policies *plan.Policies) time.Duration {
	const most = longestTransaction - recordTime
	longest := int64(0)
	note := func(policy *plan.Policy) { longest = max(longest, task.LongestWait(policy, most.Milliseconds())) }
	for i := range policies {
		note(&policies[i])
	}
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			note(n.Policy)
			longest = max(longest, min(longestCall(n, policies), most).Milliseconds())
		}
	}
	return time.Duration(longest) * time.Millisecond
}

// timeoutGrowth is the factor by which the time-out grows. A turn is long from that part of the time-out on: sealing and
// sending what it has done may take several times as long.
const timeoutGrowth = 4

// countAwake advances App.awake, which stands still while the process is stopped: such a pause is no reason for longer
// transactions.
func (a *App) countAwake(ctx context.Context) {
	step := max(time.Duration(a.txnTimeout.Load())/(4*timeoutGrowth), time.Millisecond)
	for backoff.Sleep(ctx, step) == nil {
		a.awake.Add(int64(step))
	}
}

// turns times the turns of a worker's loop by App.awake.
type turns struct {
	began     time.Duration // the one in hand
	long      time.Duration // how long the last long one took
	longEnded time.Duration
}

func (w *worker) beginTurn() { w.turns.began = time.Duration(w.app.awake.Load()) }

// timeTurn notes the turn in hand, if it has become long.
func (w *worker) timeTurn() {
	now := time.Duration(w.app.awake.Load())
	if took := now - w.turns.began; took > w.txnTimeout/timeoutGrowth {
		w.turns.long, w.turns.longEnded = took, now
	}
}

// lengthenTransactions is called when the cluster has ended the worker's transaction. If a long turn was the cause, it gives
// the next lanes more time.
func (w *worker) lengthenTransactions() {
	w.timeTurn()
	now, last := time.Duration(w.app.awake.Load()), w.turns
	if w.turns = (turns{began: now}); last.long == 0 || now-last.longEnded > w.txnTimeout {
		return
	}
	next := min(timeoutGrowth*w.txnTimeout, longestTransaction)
	w.app.mu.Lock()
	w.app.txnTimeout.Store(max(w.app.txnTimeout.Load(), int64(next)))
	w.app.mu.Unlock()
	w.app.log.Warn("a transaction was aborted after a long record or punctuation, such as one that closes many windows; more partitions shorten that",
		"took", last.long, "timeout", w.txnTimeout, "next_timeout", next)
}
