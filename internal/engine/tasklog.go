// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"io/fs"
	"path/filepath"
	"time"
)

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
	t.restored += s.restored.Load()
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
	if a.dir.path == "" {
		return
	}
	a.mu.Lock()
	slots := a.tasks()
	a.mu.Unlock()
	for _, s := range slots {
		if len(s.sub.Stores) > 0 {
			s.disk.Store(folderBytes(filepath.Join(a.dir.path, a.dir.task(a.clusterID, s.id))))
		}
	}
}

// folderBytes sums up the files below a folder. Those that go meanwhile count as gone.
func folderBytes(path string) (sum int64) {
	_ = filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil
		}
		if info, err := d.Info(); err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
