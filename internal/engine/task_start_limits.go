// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
)

// A starting task first acquires the semaphore taskStarter.openings. While it holds that, it opens its stores, checks
// them against the brokers, and reads short changelogs. This work is mostly round trips, so many tasks do it at once. A
// task with long changelogs switches to the semaphore taskStarter.restores, which has fewer slots. It then does not
// hold up tasks with little to read.

const (
	// At most maxOpenings tasks open their stores at once, and fewer if each would get less than shortReadBytes of
	// memory for reading changelogs.
	maxOpenings    = 16
	shortReadBytes = 2 << 20
	// A task that has waited staleAfter for the semaphore requests its changelogs' offsets again.
	staleAfter = 10 * time.Second
)

// acquire releases the semaphore that the task holds, and waits for sem.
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

// awaitRestore waits until a task may read its changelogs. It reports whether the wait exceeded staleAfter.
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
	for _, st := range t.stores.All { // stores from a standby replica hold memory that only a flush frees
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
