// SPDX-License-Identifier: Apache-2.0

package engine

import "slices"

// dropAll ends tasks without a commit and waits until they are. Their records that wait in the
// lanes of their workers go with them: another instance may be further by now, and old rows
// would overwrite its state. Tasks of these workers that stay are started again from the last
// commit, as a lane mixes the records of all its tasks.
func (a *App) dropAll(gone []*slot) {
	a.mu.Lock()
	var workers []*worker
	for _, s := range gone {
		if s.given && !slices.Contains(workers, s.worker()) {
			workers = append(workers, s.worker())
		}
	}
	a.mu.Unlock()
	for _, w := range workers {
		w.cutLane() // the worker may wait for room in it
	}
	a.mu.Lock()
	for _, s := range gone {
		a.end(s, true)
	}
	a.mu.Unlock()
	for _, w := range workers {
		w.do(w.renew)
	}
	a.dropped.Add(int64(len(gone)))
	for _, s := range gone {
		select {
		case <-s.released:
		case <-a.hard.Done():
			return
		}
	}
}

// uncommitted is how many records tasks have processed that are not committed.
func uncommitted(slots []*slot) int64 {
	n := int64(0)
	for _, s := range slots {
		for _, in := range s.inputs() {
			if at := in.committed.Load(); at >= 0 {
				n += max(0, in.position.Load()-at)
			}
		}
	}
	return n
}

// cutLane ends the lane for tasks that are dropped. What fails from now on fails for that, until
// renew.
func (w *worker) cutLane() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = true
	w.lane.Close()
}

func (w *worker) isCut() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut
}

// renew gives the worker a lane again, and starts the tasks that are left from the last commit.
func (w *worker) renew() {
	w.failure = nil
	w.mu.Lock()
	w.cut = false
	w.mu.Unlock()
	if w.newLane() {
		w.startAgain(0)
	}
}
