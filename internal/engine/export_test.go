// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/millrace/millrace/internal/engine/assign"

// HomeOf returns the number of a task's own worker.
func (a *App) HomeOf(id assign.TaskID) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tasks.byID[id].home.number
}

// WorkerOf returns the number of the worker that has a task now.
func (a *App) WorkerOf(id assign.TaskID) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tasks.byID[id].worker().number
}

// MoveTasks has the tasks of topic in move to a worker, or home if n is no worker's number.
func (a *App) MoveTasks(n int) {
	<-a.joined
	var host *worker
	if n < len(a.workers.all) {
		host = a.workers.all[n]
	}
	a.mu.Lock()
	for id, s := range a.tasks.byID {
		if id.Sub == "in" {
			s.pinned.Store(host)
		}
	}
	a.mu.Unlock()
	a.workers.placeTasks()
}

// ShareWorkers has the tasks share workers or spread, in an App whose load decides nothing.
func (a *App) ShareWorkers(on bool) {
	<-a.joined
	a.workers.sharing.on.Store(on)
	a.workers.placeTasks()
}

// OccupyRestores takes all places of long restores, until the function that it returns is called.
func (a *App) OccupyRestores() (free func()) {
	for range cap(a.starter.restores) {
		a.starter.restores <- struct{}{}
	}
	return func() {
		for range cap(a.starter.restores) {
			<-a.starter.restores
		}
	}
}
