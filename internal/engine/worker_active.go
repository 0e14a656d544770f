// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// A worker looks for tasks to commit whenever it runs out of records, which can be after each fetch. To keep that
// cheap, it looks only at the list worker.active. A task with nothing to commit leaves the list until it runs again.

// activate adds an inactive task to worker.active.
func (w *worker) activate(t *assignedTask) {
	if t.inactive {
		t.inactive, w.active = false, append(w.active, t)
	}
}

// touch records that a task has something to commit.
func (t *assignedTask) touch() {
	if !t.touched {
		t.activity.uncommitted.Store(true)
	}
	t.touched = true
	t.worker().activate(t)
}

// deactivateIdle removes the tasks with nothing to commit from worker.active.
func (w *worker) deactivateIdle() {
	w.active = slices.DeleteFunc(w.active, func(t *assignedTask) bool {
		t.inactive = !t.touched
		return t.inactive
	})
	if invariant.Enabled {
		for _, t := range w.tasks {
			invariant.Check(!t.inactive || !t.touched, "an inactive task has something to commit")
		}
	}
}

// touched returns the tasks that have something to commit.
func (w *worker) touched() []*assignedTask {
	var touched []*assignedTask
	for _, t := range w.active {
		if t.touched {
			touched = append(touched, t)
		}
	}
	return touched
}
