// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Under exactly-once a worker commits in transactions: what its tasks have sent, their changelogs and their offsets become
// visible together or not at all. The worker goes on with the next transaction while one ends, but the lane sends
// nothing of it before the one is committed. If that fails, all tasks of the worker start again from the last
// commit, since the records in hand have read what was not committed.
//
// An instance that the group has given up can commit nothing: the group refuses offsets of members and generations that it
// does not have any more.

// Guarantee says how often a record that is read can change state and results.
type Guarantee int

// The guarantees.
const (
	// ExactlyOnce has each record change state and results once, whatever dies.
	ExactlyOnce Guarantee = iota
	// AtLeastOnce processes again what came after the last commit when a process dies: state and results may have it twice.
	AtLeastOnce
)

// String names the guarantee as flags do.
func (g Guarantee) String() string {
	if g == ExactlyOnce {
		return "exactly-once"
	}
	return "at-least-once"
}

// withoutTransactions adds the alternative to an error that rules exactly-once out. Nothing falls back by itself.
func withoutTransactions(err error) error {
	if !errors.Is(err, kafkaio.ErrNoTransactions) {
		return err
	}
	return fmt.Errorf("%w. Or run with --guarantee at-least-once (Config.Guarantee = processor.AtLeastOnce), "+
		"under which a crash can process records twice", err)
}

// transactions is the prefix of the transactional ids of an instance: the number of a worker follows. It is the same after
// a restart, which ends what the process before has left open. Names have no slash, so that no two instances share one.
func transactions(app, instance string) string {
	if instance == "" {
		instance = rand.Text()
	}
	return app + "/" + instance + "/"
}

// warnRetractions tells of steps that need exactly-once more than others, if the application lacks it.
func (a *App) warnRetractions() {
	for _, s := range a.plan.Subs {
		for _, n := range s.Nodes {
			if n.Retracts && a.cfg.Guarantee != ExactlyOnce {
				a.log.Warn("a table is grouped under at-least-once: after a crash, groups may keep rows that are changed or deleted; --guarantee exactly-once prevents that", "step", task.Describe(n))
			}
		}
	}
}

// openLane opens the worker's way to the brokers.
func (w *worker) openLane() {
	w.txn, w.opened = nil, make(chan struct{})
	if w.app.cfg.Guarantee == ExactlyOnce {
		w.txn = w.app.cluster.TransactionalProducer(w.app.transactions + strconv.Itoa(w.number))
		w.lane, w.txnTimeout = w.txn, time.Duration(w.app.txnTimeout.Load())
		w.txn.Lengthen(w.txnTimeout)
		return
	}
	w.lane = w.app.cluster.Producer()
}

// beginTransactions ends what is open under the ids of this instance, before it joins the group: offsets in an open transaction
// can't be read.
func (a *App) beginTransactions(ctx context.Context) error {
	if a.cfg.Guarantee != ExactlyOnce {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher, wg sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() { cancel(a.explainWait(ctx)) })
	errs := make([]error, len(a.workers))
	for i, w := range a.workers {
		wg.Go(func() { errs[i] = w.txn.Begin(ctx) })
	}
	wg.Go(func() { // the process before may have had more workers
		if err := a.cluster.Fence(ctx, a.transactions, len(a.workers)); err != nil && ctx.Err() == nil {
			a.log.Debug("transactions of an earlier process are left to time out", "err", err)
		}
	})
	wg.Wait()
	return withoutTransactions(kafkaio.ExplainBegin(cmp.Or(context.Cause(ctx), cmp.Or(errs...)), a.plan.App+"/"))
}

// coordinatorPatience is how long a start waits for a transaction coordinator before it looks for the cause. The brokers of
// a new cluster may still be starting.
const coordinatorPatience = 10 * time.Second

// explainWait returns the reason why the cluster can have no transaction coordinator, or nil when ctx ends. Without such a
// reason the coordinator is slow or unreachable, and is waited for like any broker.
func (a *App) explainWait(ctx context.Context) error {
	for backoff.Sleep(ctx, coordinatorPatience) == nil {
		if err := a.cluster.CheckTransactionLog(ctx, a.transactions+"0"); errors.Is(err, kafkaio.ErrNoTransactions) {
			return err
		}
	}
	return nil
}

// endTransactions ends what instances that are gone have left open: till then their tasks can't be taken over, and nobody reads
// further in the topics that they wrote to. The group's leader does so.
func (a *App) endTransactions(instances []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cfg.Guarantee != ExactlyOnce || a.closing {
		return
	}
	for _, id := range instances {
		a.wg.Go(func() {
			if err := a.cluster.Fence(a.hard, transactions(a.plan.App, id), 0); err != nil && a.hard.Err() == nil {
				a.log.Warn("the transactions of an instance that is gone are left to time out", "instance", id, "err", err)
			}
		})
	}
}

// begin returns when nothing that earlier lanes of the worker have sent can be committed any more.
func (w *worker) begin(ctx context.Context) error {
	if w.app.cfg.Guarantee != ExactlyOnce {
		return nil
	}
	for {
		w.mu.Lock()
		lane, replaced := w.txn, w.opened
		w.mu.Unlock()
		err := lane.Begin(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !errors.Is(err, kafkaio.ErrClosed) {
			w.do(func() {
				if w.txn == lane {
					w.failed(err)
				}
			})
		}
		select {
		case <-replaced:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// amend runs fn, which answers to a record that the broker has refused. What it appends belongs to the transaction that
// has the record: the one that ends, if there is one.
func (w *worker) amend(fn func()) {
	if w.txn != nil && w.inFlight != nil {
		w.txn.Amend(fn)
		return
	}
	fn()
}

// restAfter is how many times as long as a commit takes a worker that is idle waits before the next one. Of the last two the
// quicker one counts: a disk may be slow for once.
const restAfter = 4

// mayCommitAt returns when a worker that has nothing else to do commits before the interval is over: others wait for its
// results. ok is false if nothing is gained by that, if calls run, or if steps fold what comes between two commits.
func (w *worker) mayCommitAt() (at time.Time, ok bool) {
	if w.txn == nil || len(w.folding) > 0 || slices.ContainsFunc(w.calling, func(s *slot) bool { return s.task.Busy() }) {
		return at, false
	}
	ok = slices.ContainsFunc(w.active, func(s *slot) bool { return s.touched })
	return w.committed.Add(restAfter * min(w.took[0], w.took[1])), ok
}

// abortWait bounds the time that an application that has failed takes to end its transactions.
const abortWait = time.Second

// abortTransactions ends what closed lanes have left open, so that nobody waits for it to time out.
func (a *App) abortTransactions() {
	if a.cfg.Guarantee != ExactlyOnce || len(a.workers) == 0 || a.Err() == nil && a.hard.Err() == nil || errors.Is(a.Err(), kafkaio.ErrFenced) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), abortWait)
	defer cancel()
	if err := a.cluster.Fence(ctx, a.transactions, 0); err != nil {
		a.log.Debug("open transactions are left to time out", "err", err)
	}
}
