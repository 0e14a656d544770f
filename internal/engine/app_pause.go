// SPDX-License-Identifier: Apache-2.0

package engine

// Pause stops this instance's tasks from processing records and timers until [App.Resume]. Each worker may first
// process up to 512 more records. The tasks stay assigned, are still restored and committed, and fetch until their
// queues are full.
func (a *App) Pause() {
	if !a.paused.Swap(true) {
		a.log.Info("paused: nothing is processed until it is resumed")
	}
}

// Resume undoes [App.Pause].
func (a *App) Resume() {
	if !a.paused.Swap(false) {
		return
	}
	a.log.Info("resumed")
	a.wakeWorkers()
}

func (a *App) wakeWorkers() {
	select {
	case <-a.joined:
		for _, w := range a.workers.all {
			signal(w.wake)
		}
	default: // there are no workers yet
	}
}

// Paused reports whether the instance is paused.
func (a *App) Paused() bool { return a.paused.Load() }

// isStill reports whether tasks must not process anything, because of [App.Pause] or [App.Hold].
func (a *App) isStill() bool { return a.paused.Load() || a.holds.Load() > 0 }
