// SPDX-License-Identifier: Apache-2.0

package engine

import "time"

// taken counts the tasks that have begun since the log told of them last: one line for all that come together.
type taken struct {
	tasks    int
	restored int64 // changelog records
	since    time.Time
}

// begins notes that a task is being made ready. Under App.mu.
func (t *taken) begins() {
	if t.since.IsZero() {
		t.since = time.Now()
	}
}

// begun notes that a task runs, and logs it when no other is being made ready. Under App.mu.
func (a *App) begun(s *slot) {
	t := &a.taken
	t.tasks++
	t.restored += s.stores.Progress.Restored()
	for _, other := range a.slots {
		if other.phase == restoring {
			return
		}
	}
	a.log.Info("tasks have begun", "tasks", t.tasks, "restored", t.restored, "took", time.Since(t.since), "all", len(a.slots))
	*t = taken{}
}

// weighEvery is the time between two looks at how much state is on disk.
const weighEvery = 30 * time.Second

// weigh notes how much the states of running tasks take on disk.
func (a *App) weigh() {
	if a.dir.Path == "" {
		return
	}
	a.mu.Lock()
	slots := a.tasks()
	a.mu.Unlock()
	for _, s := range slots {
		if len(s.sub.Stores) > 0 {
			s.disk.Store(a.dir.Size(a.stores.TaskDir(s.id)))
		}
	}
}
