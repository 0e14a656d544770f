// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"slices"
	"time"
)

// replace restarts a failed task after the given delay, unless the task is ending anyway.
func (tt *taskTable) replace(t *assignedTask, delay time.Duration) {
	a := tt.app
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closing || t.phase == releasing || tt.byID[t.id] != t {
		return
	}
	parts := slices.Collect(maps.Keys(t.partitions))
	tt.forget(t)
	t.phase = releasing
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

// dropAll ends tasks without a commit and waits until they are released. It discards their unsent records, which could
// overwrite the newer state of the tasks' next owner. To do so it closes the producers of their workers. The other
// tasks of these workers share those producers, and therefore restart from the last commit.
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
		w.out.cutOff() // the worker may be blocked on the full producer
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

// uncommitted returns how many records the tasks have processed but not committed.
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

// releaseAll ends all tasks, and waits until their stores are closed. The tasks commit first, unless drop is set.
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

// failedUnless returns the channel App.failed. If noticed is set it returns nil, which a select ignores.
func (tt *taskTable) failedUnless(noticed bool) <-chan struct{} {
	if noticed {
		return nil
	}
	return tt.app.failed
}

// abandon closes the stores of tasks that their workers did not release. All workers have stopped.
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
