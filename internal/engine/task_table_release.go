// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"slices"
	"time"
)

// replace puts a new slot in place of one that has failed, unless that is ending anyway.
func (tt *taskTable) replace(t *assignedTask, delay time.Duration) {
	a := tt.app
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closing || t.phase == ending || tt.byID[t.id] != t {
		return
	}
	parts := slices.Collect(maps.Keys(t.partitions))
	tt.forget(t)
	t.phase = ending
	t.abort()
	t.closeQueues()
	a.member.Pause(parts...)
	for _, p := range parts {
		delete(tt.owners, p)
	}
	for _, p := range parts {
		tt.attach(p, delay, true)
	}
	if next := tt.byID[t.id]; next != nil {
		if next.failedOn = t.failedOn; t.handedOver {
			next.failedOn = t.worker()
		}
	}
	tt.advance()
}

// dropAll ends tasks without a commit and waits until they are. Their records that wait in the
// lanes of their workers go with them: another instance may be further by now, and old rows
// would overwrite its state. Tasks of these workers that stay are started again from the last
// commit, as a lane mixes the records of all its tasks.
func (tt *taskTable) dropAll(gone []*assignedTask) {
	a := tt.app
	a.mu.Lock()
	var workers []*worker
	for _, t := range gone {
		if t.handedOver && !slices.Contains(workers, t.worker()) {
			workers = append(workers, t.worker())
		}
	}
	a.mu.Unlock()
	for _, w := range workers {
		w.out.cutOff() // the worker may wait for room in it
	}
	a.mu.Lock()
	for _, t := range gone {
		tt.end(t, true)
	}
	a.mu.Unlock()
	for _, w := range workers {
		w.do(w.renew)
	}
	a.stats.dropped.Add(int64(len(gone)))
	for _, t := range gone {
		select {
		case <-t.released:
		case <-a.hard.Done():
			return
		}
	}
}

// uncommitted is how many records tasks have processed that are not committed.
func uncommitted(tasks []*assignedTask) int64 {
	n := int64(0)
	for _, t := range tasks {
		for _, in := range t.inputs() {
			if at := in.committed.Load(); at >= 0 {
				n += max(0, in.position.Load()-at)
			}
		}
	}
	return n
}

// releaseAll ends all tasks, with a commit or, after a failure, without, and waits
// until they are released and their stores closed.
func (tt *taskTable) releaseAll(drop bool) {
	a := tt.app
	stop := context.AfterFunc(a.hard, a.workers.closeProducers)
	defer stop()
	if drop {
		a.workers.closeProducers()
	}
	a.mu.Lock()
	var all []*assignedTask
	for _, t := range tt.sorted() {
		all = append(all, t)
		tt.end(t, drop)
	}
	a.mu.Unlock()
	for _, t := range all {
		select {
		case <-t.closed:
		case <-a.hard.Done():
			return
		case <-tt.failedUnless(drop):
			tt.releaseAll(true)
			return
		}
	}
}

// failedUnless is the channel of a failure that is still to be noticed.
func (tt *taskTable) failedUnless(noticed bool) <-chan struct{} {
	if noticed {
		return nil
	}
	return tt.app.failed
}

// abandon closes the stores of tasks that their workers did not get to release.
// No worker runs any more.
func (tt *taskTable) abandon() {
	tt.app.mu.Lock()
	left := tt.sorted()
	tt.app.mu.Unlock()
	for _, t := range left {
		if !isClosed(t.closed) {
			t.discarded = true
			t.close()
		}
	}
}
