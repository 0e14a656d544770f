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
	// mostOpenings tasks are opened at a time, but only one for each shortRead of the memory for reading changelogs.
	mostOpenings = 16
	shortRead    = 2 << 20
	// staleAfter is the wait for a place after which a task asks for its changelogs' offsets again.
	staleAfter = 10 * time.Second
)

// takePlace gives up the task's place, and waits for one in room.
func (s *slot) takePlace(room chan struct{}) error {
	s.leavePlace()
	select {
	case room <- struct{}{}:
		s.place = room
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s *slot) leavePlace() {
	if s.place != nil {
		<-s.place
		s.place = nil
	}
}

// awaitRestore waits until a task may read its changelogs. It reports whether that took so long that they may have changed.
func (a *App) awaitRestore(s *slot) (stale bool, err error) {
	if s.place == a.restores || s.stores.Progress.Total() <= taskstore.ShortLog {
		return false, nil
	}
	select {
	case a.restores <- struct{}{}:
		s.leavePlace()
		s.place = a.restores
		return false, nil
	default:
	}
	a.log.Debug("a task waits for other restores", "task", s.id, "records", s.stores.Progress.Total())
	for _, o := range s.stores.All { // nobody could make room of what a standby has left in memory
		if !o.FromStandby {
			continue
		}
		if err := o.Flush(); err != nil {
			return false, err
		}
		a.wakeWaiting()
	}
	began := time.Now()
	err = s.takePlace(a.restores)
	return time.Since(began) > staleAfter, err
}
