// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
)

// A task starts with a place in App.openings. It opens its stores, asks the brokers about them, and reads short
// changelogs in small pieces. That takes little but round trips, so many tasks do it at a time. For long changelogs it
// exchanges that place for one of the few in App.restores, and so holds up no task that has little to read.

const (
	// maxOpenings tasks are opened at a time, but only one for each shortRead of the memory for reading changelogs.
	maxOpenings    = 16
	shortReadBytes = 2 << 20
	// staleAfter is the wait for a place after which a task asks for its changelogs' offsets again.
	staleAfter = 10 * time.Second
)

// acquire gives up the task's place, and waits for one in room.
func (t *assignedTask) acquire(sem chan struct{}) error {
	t.releaseSemaphore()
	select {
	case sem <- struct{}{}:
		t.semaphore = sem
		return nil
	case <-t.ctx.Done():
		return t.ctx.Err()
	}
}

func (t *assignedTask) releaseSemaphore() {
	if t.semaphore != nil {
		<-t.semaphore
		t.semaphore = nil
	}
}

// awaitRestore waits until a task may read its changelogs. It reports whether that took so long that they may have changed.
func (ts *taskStarter) awaitRestore(t *assignedTask) (stale bool, err error) {
	if t.semaphore == ts.restores || t.stores.Progress.Total() <= taskstore.ShortLog {
		return false, nil
	}
	select {
	case ts.restores <- struct{}{}:
		t.releaseSemaphore()
		t.semaphore = ts.restores
		return false, nil
	default:
	}
	ts.app.log.Debug("a task waits for other restores", "task", t.id, "records", t.stores.Progress.Total())
	for _, st := range t.stores.All { // nobody could make room of what a standby has left in memory
		if !st.FromStandby {
			continue
		}
		if err := st.Flush(); err != nil {
			return false, err
		}
		ts.app.workers.wakeWaiting()
	}
	began := time.Now()
	err = t.acquire(ts.restores)
	return time.Since(began) > staleAfter, err
}
