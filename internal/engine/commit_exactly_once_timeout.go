// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A worker commits only between the turns (iterations) of its loop. One record can make a turn very long, for example
// by closing millions of windows. If the transaction times out meanwhile, the tasks restart, and would time out at the
// same record forever. So after such a timeout, the instance uses a longer transaction timeout.

const (
	// recordTime is how long one record may take, apart from retry waits, before its transaction times out. It is also
	// how long consumers of the results are blocked by an instance that dies and does not return.
	recordTime = 30 * time.Second
	// maxTransactionTimeout is the brokers' default transaction.max.timeout.ms.
	maxTransactionTimeout = 15 * time.Minute
)

// transactionTimeout returns the initial transaction timeout. It is at most the session timeout, so that no transaction
// outlives the group membership in which it began.
func transactionTimeout(p *plan.Plan, policies *plan.Policies, session time.Duration) time.Duration {
	return min(recordTime+maxRetryTime(p, policies), session)
}

// maxRetryTime returns the longest time that a record may spend in retries or asynchronous calls. The result is capped
// to fit in a transaction.
func maxRetryTime(p *plan.Plan, policies *plan.Policies) time.Duration {
	const most = maxTransactionTimeout - recordTime
	longest := int64(0)
	note := func(policy *plan.Policy) { longest = max(longest, task.LongestWait(policy, most.Milliseconds())) }
	for i := range policies {
		note(&policies[i])
	}
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			note(n.Policy)
			longest = max(longest, min(maxCallTime(n, policies), most).Milliseconds())
		}
	}
	return time.Duration(longest) * time.Millisecond
}

// timeoutGrowth is the factor by which the timeout grows. A turn counts as long if it exceeds the timeout divided by
// this factor, because committing the turn's results may take several times as long as the turn.
const timeoutGrowth = 4

// countAwake advances tx.awake, a clock that stands still while the process is suspended. Turns are timed by this
// clock, so that a suspension does not lengthen the timeout.
func (tx *transactions) countAwake(ctx context.Context) {
	step := max(time.Duration(tx.timeout.Load())/(4*timeoutGrowth), time.Millisecond)
	for backoff.Sleep(ctx, step) == nil {
		tx.awake.Add(int64(step))
	}
}

// A turnTimer times the turns of a worker's loop by the clock transactions.awake.
type turnTimer struct {
	awake     *atomic.Int64
	began     time.Duration // when the current turn began
	long      time.Duration // the duration of the last long turn
	longEnded time.Duration
}

func (t *turnTimer) now() time.Duration { return time.Duration(t.awake.Load()) }

func (t *turnTimer) begin() { t.began = t.now() }

// check records the current turn if it has become long for the given transaction timeout.
func (t *turnTimer) check(timeout time.Duration) {
	now := t.now()
	if took := now - t.began; took > timeout/timeoutGrowth {
		t.long, t.longEnded = took, now
	}
}

// lengthenTransactions is called when the cluster has aborted the worker's transaction. If a long turn was the cause,
// it raises the timeout for the producers that are opened from then on.
func (w *worker) lengthenTransactions() {
	w.turns.check(w.out.txnTimeout)
	now, last := w.turns.now(), w.turns
	if w.turns = (turnTimer{awake: last.awake, began: now}); last.long == 0 || now-last.longEnded > w.out.txnTimeout {
		return
	}
	next := min(timeoutGrowth*w.out.txnTimeout, maxTransactionTimeout)
	w.app.mu.Lock()
	w.app.txns.timeout.Store(max(w.app.txns.timeout.Load(), int64(next)))
	w.app.mu.Unlock()
	w.app.log.Warn("a transaction was aborted after a long record or punctuation, such as one that closes many windows; more partitions shorten that",
		"took", last.long, "timeout", w.out.txnTimeout, "next_timeout", next)
}
