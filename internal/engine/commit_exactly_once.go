// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Under exactly-once a worker commits in transactions: its tasks' results, changelogs and offsets become visible
// together or not at all. The worker starts the next transaction while one is committing, but the producer sends
// nothing of it until that commit has succeeded. If the commit fails, all tasks of the worker restart from the last
// commit, because their newer work has read uncommitted state.
//
// An instance that was removed from the group can commit nothing: the coordinator rejects offsets from unknown members
// and old generations.

// Guarantee is a processing guarantee: how often an input record can affect state and results.
type Guarantee int

// The guarantees.
const (
	// ExactlyOnce lets each record affect state and results once, even if an instance or a broker crashes.
	ExactlyOnce Guarantee = iota
	// AtLeastOnce reprocesses the records after the last commit when a process crashes, so they may count twice.
	AtLeastOnce
)

// String returns the guarantee's name as flags spell it.
func (g Guarantee) String() string {
	if g == ExactlyOnce {
		return "exactly-once"
	}
	return "at-least-once"
}

// withoutTransactions adds a hint about at-least-once to an error that rules out exactly-once. There is no automatic
// fallback.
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
	timeout atomic.Int64 // in ns, for new producers: see worker.lengthenTransactions
	awake   atomic.Int64 // ns that the process has run, in coarse steps: see countAwake
}

// transactionalIDPrefix returns the prefix of an instance's transactional ids, to which each worker appends its number.
// An instance with an id keeps its prefix after a restart, so the new process aborts the open transactions of the old
// one. No two instances share a prefix, because application and instance names cannot contain the separating slash.
func transactionalIDPrefix(app, instance string) string {
	if instance == "" {
		instance = rand.Text()
	}
	return app + "/" + instance + "/"
}

// warnRetractions warns of operators that subtract earlier values from a result. Under at-least-once, a crash can leave
// such a result permanently wrong.
func warnRetractions(log *slog.Logger, p *plan.Plan, guarantee Guarantee) {
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if n.Retracts && guarantee != ExactlyOnce {
				log.Warn("a table is grouped under at-least-once: after a crash, groups may keep rows that are changed or deleted; --guarantee exactly-once prevents that", "step", task.Describe(n))
			}
		}
	}
}

// begin ends any open transactions under this instance's ids. It runs before the instance joins the group, because
// offsets in an open transaction cannot be read.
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
	wg.Go(func() { // the previous process may have had more workers
		if err := a.cluster.Fence(ctx, tx.prefix, len(a.workers.all)); err != nil && ctx.Err() == nil {
			a.log.Debug("transactions of an earlier process are left to time out", "err", err)
		}
	})
	wg.Wait()
	return withoutTransactions(kafkaio.ExplainBegin(cmp.Or(context.Cause(ctx), cmp.Or(errs...)), a.plan.App+"/"))
}

// coordinatorWait is how long a start waits for a transaction coordinator before it looks for a cause. The brokers of a
// new cluster may still be starting.
const coordinatorWait = 10 * time.Second

// explainWait returns an error if the cluster cannot have a transaction coordinator, or nil when ctx ends. A
// coordinator that is only slow or unreachable is waited for like any broker.
func (tx *transactions) explainWait(ctx context.Context) error {
	for backoff.Sleep(ctx, coordinatorWait) == nil {
		if err := tx.app.cluster.CheckTransactionLog(ctx, tx.prefix+"0"); errors.Is(err, kafkaio.ErrNoTransactions) {
			return err
		}
	}
	return nil
}

// fence aborts the open transactions of instances that have left the group. While such a transaction is open, its tasks
// cannot be taken over, and consumers of their output topics are blocked. fence is called on the group leader.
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

// awaitTransaction waits until no record of the worker's earlier producers can be committed any more.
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

// amend runs fn, which handles a record that the broker has rejected. Records that fn appends join the transaction of
// the rejected record. If a commit is in flight, that is the transaction being committed.
func (w *worker) amend(fn func()) {
	if w.out.txn != nil && w.inFlight != nil {
		w.out.txn.Amend(fn)
		return
	}
	fn()
}

// abortWait bounds the time that a failed application spends on aborting its transactions.
const abortWait = time.Second

// abort aborts the transactions that closed producers have left open, so that nobody waits for them to time out.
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
