// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/connect/internal/group"
)

// setShare stores the worker's share, which is the set of tasks that a rebalance has assigned to the worker.
func (w *Worker) setShare(share group.Share) {
	w.mu.Lock()
	w.share = share
	w.mu.Unlock()
	signal(w.changed)
}

// claim returns the worker's input to the next rebalance: the tasks that should run according to its configs (Offers),
// and the tasks that it is assigned or still runs (Holds).
//
// claim also removes from the worker's share any task that should not run, such as a paused one. If the task stayed and
// a user resumed it during the rebalance, it would start and then be stopped again by the rebalance.
func (w *Worker) claim() (c group.Claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.catalog.all()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for i := 0; all[name].runs(i); i++ {
			c.Offers = append(c.Offers, group.Task{Connector: name, Index: i})
		}
	}
	w.share.Tasks = slices.DeleteFunc(w.share.Tasks, func(t group.Task) bool { return !all[t.Connector].runs(t.Index) })
	c.Holds = slices.AppendSeq(slices.Clone(w.share.Tasks), maps.Keys(w.runners))
	slices.SortFunc(c.Holds, group.Task.Compare)
	c.Holds = slices.Compact(c.Holds)
	return c
}

// supervise keeps a runner for each task in the worker's share. It returns when ctx has ended and all runners have
// stopped.
func (w *Worker) supervise(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
		}
		for _, r := range w.reconcile(ctx) {
			running.Go(func() {
				r.run()
				w.mu.Lock()
				delete(w.runners, r.task)
				w.mu.Unlock()
				signal(w.changed)
			})
		}
		signal(w.claimed)
	}
}

// reconcile stops outdated runners, and returns new ones to start. A task gets a new runner only after its old one has
// ended.
func (w *Worker) reconcile(ctx context.Context) (fresh []*runner) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Read the configs under the lock, so that a task cannot start after it was reported as paused.
	all := w.catalog.all()
	for task, r := range w.runners {
		_, mine := slices.BinarySearchFunc(w.share.Tasks, task, group.Task.Compare)
		switch {
		case len(w.share.Workers) == 0:
			r.stop(errDropped)
		case !mine || !all[task.Connector].continues(r.def, task.Index):
			r.stop(context.Canceled)
		}
	}
	for _, task := range w.share.Tasks {
		if d := all[task.Connector]; d.runs(task.Index) && w.runners[task] == nil {
			w.runners[task] = newRunner(ctx, w, task, d)
			fresh = append(fresh, w.runners[task])
		}
	}
	return fresh
}
