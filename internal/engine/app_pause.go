// SPDX-License-Identifier: Apache-2.0

package engine

// Pause has the tasks of this instance process nothing until [App.Resume]: neither records
// nor timers. They stay assigned, are restored and committed, and fetch until their queues
// are full. What a worker is at, 512 records at most, is still processed.
func (a *App) Pause() {
	if !a.paused.Swap(true) {
		a.log.Info("paused: nothing is processed until it is resumed")
	}
}

// Resume ends a [App.Pause].
func (a *App) Resume() {
	if !a.paused.Swap(false) {
		return
	}
	a.log.Info("resumed")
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
