// SPDX-License-Identifier: Apache-2.0

package runtime

import "sync/atomic"

// stuckAfter is how long others wait for a task that cannot go on: for a commit, a retry or the broker. Windows behind
// the repartition topic then drop its records, so a task that only waits for its turn must never count as stuck.
const stuckAfter = 5000 // ms

// beat is the time between two signs of life of a worker.
const beat = 500 // ms

// A stuckClock is the clock by which tasks count as stuck. It is one beat behind, and stands still while no worker takes
// records. So after a pause of the whole instance, each worker has a beat to vouch for its tasks.
type stuckClock struct{ now, next atomic.Int64 }

// advanceStuck moves the clock once per beat, and logs the tasks that are left behind from now on.
func (a *App) advanceStuck(now int64) {
	next := a.stuck.next.Load()
	if !beatOver(next, now) || !a.stuck.next.CompareAndSwap(next, now) {
		return
	}
	was := a.stuck.now.Swap(next)
	for _, s := range a.walking() {
		begins := a.stuck.isStuck(s) && was-s.pace.moved.Load() <= stuckAfter
		if begins && a.held.Load() && s.pace.head.Load() < now && a.strides[s.sub.Topology] != 0 {
			a.log.Warn("a task does not go on, and the others work off their backlog without it: windows may drop its records as late", "task", s.id)
		}
	}
}

// isStuck reports whether others go on without a task.
func (c *stuckClock) isStuck(s *slot) bool { return c.now.Load()-s.pace.moved.Load() > stuckAfter }

func beatOver(began, now int64) bool { return now-began >= beat || now < began }

// vouch tells the others, once per beat, how far this worker's tasks are, and which of them only wait for their turn.
func (w *worker) vouch(now int64) {
	if !beatOver(w.vouched, now) {
		return
	}
	w.vouched = now
	telling := w.telling.Load()
	for _, s := range w.slots {
		waitsForCall, waitsForBroker := s.pace.open < s.pace.next, telling && s.untold()
		if s.feeds && (s.listed.Load() || s.untold()) && !waitsForCall && !waitsForBroker {
			s.pace.moved.Store(now)
		}
	}
	w.tellOthers()
	w.watchStrides()
	w.app.watchLoad()
}
