// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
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

// transactions manages the transactional ids and the transaction timeout of an instance's workers.
type transactions struct {
	app     *App
	prefix  string       // see transactionalIDPrefix
	timeout atomic.Int64 // in ns, for producers opened from here on: see worker.lengthenTransactions
	awake   atomic.Int64 // ns that the process has run, in coarse steps: see countAwake
}

// transactions is the prefix of the transactional ids of an instance: the number of a worker follows. It is the same after
// a restart, which ends what the process before has left open. Names have no slash, so that no two instances share one.
func transactionalIDPrefix(app, instance string) string {
	if instance == "" {
		instance = rand.Text()
	}
	return app + "/" + instance + "/"
}

// warnRetractions tells of steps that need exactly-once more than others, if the application lacks it.
func warnRetractions(log *slog.Logger, p *plan.Plan, guarantee Guarantee) {
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if n.Retracts && guarantee != ExactlyOnce {
				log.Warn("a table is grouped under at-least-once: after a crash, groups may keep rows that are changed or deleted; --guarantee exactly-once prevents that", "step", task.Describe(n))
			}
		}
	}
}

// begin ends what is open under the ids of this instance, before it joins the group: offsets in an open transaction
// can't be read.
func (tx *transactions) begin(ctx context.Context) error {
	a := tx.app
	if a.cfg.Guarantee != ExactlyOnce {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher, wg sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() { cancel(tx.explainWait(ctx)) })
	errs := make([]error, len(a.workers.all))
	for i, w := range a.workers.all {
		wg.Go(func() { errs[i] = w.out.txn.Begin(ctx) })
	}
	wg.Go(func() { // the process before may have had more workers
		if err := a.cluster.Fence(ctx, tx.prefix, len(a.workers.all)); err != nil && ctx.Err() == nil {
			a.log.Debug("transactions of an earlier process are left to time out", "err", err)
		}
	})
	wg.Wait()
	return withoutTransactions(kafkaio.ExplainBegin(cmp.Or(context.Cause(ctx), cmp.Or(errs...)), a.plan.App+"/"))
}

// coordinatorWait is how long a start waits for a transaction coordinator before it looks for the cause. The brokers of
// a new cluster may still be starting.
const coordinatorWait = 10 * time.Second

// explainWait returns the reason why the cluster can have no transaction coordinator, or nil when ctx ends. Without such a
// reason the coordinator is slow or unreachable, and is waited for like any broker.
func (tx *transactions) explainWait(ctx context.Context) error {
	for backoff.Sleep(ctx, coordinatorWait) == nil {
		if err := tx.app.cluster.CheckTransactionLog(ctx, tx.prefix+"0"); errors.Is(err, kafkaio.ErrNoTransactions) {
			return err
		}
	}
	return nil
}

// fence ends what instances that are gone have left open: till then their tasks can't be taken over, and nobody reads
// further in the topics that they wrote to. The group's leader does so.
func (tx *transactions) fence(instances []string) {
	a := tx.app
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cfg.Guarantee != ExactlyOnce || a.closing {
		return
	}
	for _, id := range instances {
		a.wg.Go(func() {
			if err := a.cluster.Fence(a.hard, transactionalIDPrefix(a.plan.App, id), 0); err != nil && a.hard.Err() == nil {
				a.log.Warn("the transactions of an instance that is gone are left to time out", "instance", id, "err", err)
			}
		})
	}
}

// awaitTransaction returns when nothing that earlier lanes of the worker have sent can be committed any more.
func (w *worker) awaitTransaction(ctx context.Context) error {
	if w.app.cfg.Guarantee != ExactlyOnce {
		return nil
	}
	for {
		w.mu.Lock()
		producer, replaced := w.out.txn, w.out.replaced
		w.mu.Unlock()
		err := producer.Begin(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !errors.Is(err, kafkaio.ErrClosed) {
			w.do(func() {
				if w.out.txn == producer {
					w.fail(err)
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
	if w.out.txn != nil && w.inFlight != nil {
		w.out.txn.Amend(fn)
		return
	}
	fn()
}

// idleCommitFactor is how many times as long as a commit takes a worker that is idle waits before the next one. Of the last two the
// quicker one counts: a disk may be slow for once.
const idleCommitFactor = 4

// idleCommitAt returns when a worker that has nothing else to do commits before the interval is over: others wait for its
// results. ok is false if nothing is gained by that, if calls run, or if steps fold what comes between two commits.
func (w *worker) idleCommitAt() (at time.Time, ok bool) {
	if w.out.txn == nil || len(w.coalescing) > 0 || slices.ContainsFunc(w.calling, func(t *assignedTask) bool { return t.task.Busy() }) {
		return at, false
	}
	ok = slices.ContainsFunc(w.active, func(t *assignedTask) bool { return t.touched })
	return w.committed.Add(idleCommitFactor * min(w.took[0], w.took[1])), ok
}

// abortWait bounds the time that an application that has failed takes to end its transactions.
const abortWait = time.Second

// abort ends what closed lanes have left open, so that nobody waits for it to time out.
func (tx *transactions) abort() {
	a := tx.app
	if a.cfg.Guarantee != ExactlyOnce || len(a.workers.all) == 0 || a.Err() == nil && a.hard.Err() == nil || errors.Is(a.Err(), kafkaio.ErrFenced) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), abortWait)
	defer cancel()
	if err := a.cluster.Fence(ctx, tx.prefix, 0); err != nil {
		a.log.Debug("open transactions are left to time out", "err", err)
	}
}
