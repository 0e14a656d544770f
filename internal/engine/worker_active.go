// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// In a steady flow a worker runs out of records after each fetch, and then looks for tasks to commit.
// It looks only at worker.active. The other tasks rest until something runs them.

// activate ends the rest of a task.
func (w *worker) activate(s *slot) {
	if s.resting {
		s.resting, w.active = false, append(w.active, s)
	}
}

// touch notes that a task has something to commit.
func (s *slot) touch() {
	if !s.touched {
		s.activity.uncommitted.Store(true)
	}
	s.touched = true
	s.worker().activate(s)
}

// rest lets the tasks rest that have nothing to commit.
func (w *worker) rest() {
	w.active = slices.DeleteFunc(w.active, func(s *slot) bool {
		s.resting = !s.touched
		return s.resting
	})
	if invariant.Enabled {
		for _, s := range w.slots {
			invariant.Check(!s.resting || !s.touched, "a resting task has something to commit")
		}
	}
}

// touched returns the tasks that have something to commit.
func (w *worker) touched() []*slot {
	var touched []*slot
	for _, s := range w.active {
		if s.touched {
			touched = append(touched, s)
		}
	}
	return touched
}
