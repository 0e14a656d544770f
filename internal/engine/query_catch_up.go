// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/millrace/millrace/internal/engine/taskstore"

// Under at-least-once, a process that crashes between writing its changelogs and committing its offsets leaves
// uncommitted rows in the changelogs. The next owner restores them and processes the same records again, so a row can
// briefly go back to an older value. To hide that, queries see the stores only once the task has caught up.

// noteLastCommit records in t.reprocessTo how far the task must process its inputs to catch up. That is the input
// positions in the changelog's last commit header. If records follow that header, their positions are unknown, so the
// task must process its inputs to their ends.
func (t *assignedTask) noteLastCommit(last taskstore.LastCommit) {
	h, ok := last.Header()
	if !ok { // nothing was restored, or an old version wrote no commit headers
		return
	}
	for p, in := range t.inputs() {
		at := in.end.Load() // the task can never get past the end, even if the log was truncated
		if last.Complete {
			at = min(at, h.Inputs[p.Topic].Offset)
		}
		if at > in.committed.Load() {
			t.reprocessTo[p] = max(t.reprocessTo[p], at)
		}
	}
}

// serveWhenCaughtUp opens a task's stores to queries as soon as no row can go back to an older value.
func (w *worker) serveWhenCaughtUp(t *assignedTask) {
	serve := func() { t.part = w.app.parts.serve(t.id, t, t.stores.Cores()) }
	if len(t.reprocessTo) == 0 {
		serve()
		return
	}
	w.demands = append(w.demands, &commitDemand{task: t, upTo: t.reprocessTo, met: make(chan struct{}), then: serve})
}
