// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/millrace/millrace/internal/engine/taskstore"

// A process that dies between writing its changelogs and committing the offsets leaves rows there that were never
// committed. Whoever restores them processes the same records again, so that rows can be older for a moment than
// they were. Queries see them when the task has come as far again.

// noteLastCommit notes how far the inputs have to come: where the last commit was. If that was cut off, the process may
// have read all that there was.
func (t *assignedTask) noteLastCommit(last taskstore.LastCommit) {
	k, ok := last.Header()
	if !ok { // nothing was restored, or a version wrote it that did not say
		return
	}
	for p, in := range t.inputs() {
		at := in.end.Load() // what was lost of the log does not come again
		if last.Complete {
			at = min(at, k.Inputs[p.Topic].Offset)
		}
		if at > in.committed.Load() {
			t.reprocessTo[p] = max(t.reprocessTo[p], at)
		}
	}
}

// serveWhenCaughtUp serves a task's stores as soon as no row can become older again.
func (w *worker) serveWhenCaughtUp(t *assignedTask) {
	serve := func() { t.part = w.app.parts.serve(t.id, t, t.stores.Cores()) }
	if len(t.reprocessTo) == 0 {
		serve()
		return
	}
	w.demands = append(w.demands, &commitDemand{task: t, upTo: t.reprocessTo, met: make(chan struct{}), then: serve})
}
