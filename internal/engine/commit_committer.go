// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A committer is the goroutine that waits for the brokers during a worker's commits, so that the worker can continue
// processing.
type committer struct {
	worker   *worker
	commits  chan *commit // capacity 1, so that sending never blocks
	rejected atomic.Bool  // a broker has rejected records: see awaitDeadLetters
}

// run completes the worker's commits, one at a time. In between, it deletes processed records from repartition topics.
func (cm *committer) run(ctx context.Context) {
	w := cm.worker
	purge := newPurger(w.app)
	defer purge.due.Stop()
	for {
		select {
		case c := <-cm.commits:
			err := cm.awaitAcksAndCommit(ctx, c)
			if ctx.Err() != nil {
				return
			}
			if err == nil {
				purge.note(c)
			}
			w.do(func() { w.finishCommit(c, err) })
			if err == nil {
				purge.run(ctx)
			}
		case <-purge.due.C:
			purge.run(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// awaitAcksAndCommit waits until all records of c are acknowledged, then commits the offsets.
func (cm *committer) awaitAcksAndCommit(ctx context.Context, c *commit) error {
	a := cm.worker.app
	for again := true; again; again = cm.awaitDeadLetters(c) {
		select {
		case err := <-c.acked:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(c.logs) > 0 {
		// The leader epoch in a store's header must not be older than that of the last changelog record, or a broker
		// restart would look like a truncated log. So ask the leader for its current epoch. If that fails, the header
		// gets no epoch.
		ends, err := a.cluster.Ends(ctx, c.logs)
		if err != nil && ctx.Err() == nil {
			a.log.Debug("leader epochs of changelogs are not known", "err", err)
		}
		c.epochs = ends
	}
	live := c.live()
	switch {
	case c.txn == nil:
		return a.member.Commit(ctx, live)
	case len(live) < len(c.offsets):
		return kafkaio.ErrGivenAway
	}
	return c.txn.Commit(ctx, a.member, live)
}

// awaitDeadLetters reports whether the broker has rejected records of c. If so, it arranges for c.acked to fire again
// once the dead letters that replace them are acknowledged.
func (cm *committer) awaitDeadLetters(c *commit) bool {
	if !cm.rejected.Swap(false) {
		return false
	}
	w := cm.worker
	w.do(func() { w.amend(func() { c.producer.Barrier(func(err error) { c.acked <- err }) }) })
	return true
}

// live returns the offsets of c, without those of tasks that this instance has dropped since c began. Such an offset
// may be stale even if the partition has come back: another instance may have committed a later one in between.
func (c *commit) live() map[kafkaio.Partition]kafkaio.Position {
	live := maps.Clone(c.offsets)
	for _, p := range c.parts {
		if p.task.abortCtx.Err() == nil {
			continue
		}
		for in := range p.task.inputs() {
			delete(live, in)
		}
	}
	return live
}
