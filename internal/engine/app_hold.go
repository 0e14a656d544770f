// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrNotSteady reports that an instance cannot stand still for a savepoint, or no longer does.
var ErrNotSteady = errors.New("tasks of the instance are starting, restoring, moving or stopping")

// MaxHold is the longest time for which a client may hold an instance.
const MaxHold = time.Minute

// holdPoll is how often a hold looks at the workers.
const holdPoll = 5 * time.Millisecond

// Held describes an instance that stands still.
type Held struct {
	Application string   `json:"application"`
	Cluster     string   `json:"cluster"` // its id
	Tasks       int      `json:"tasks"`   // the number of tasks on all instances
	Here        []string `json:"here"`
}

// Hold stops this instance's tasks, commits all their work, and then calls held. While all tasks of an application are
// held, the cluster has everything that they have done, and nothing of it changes: that is the cut of a savepoint.
//
// The tasks go on when ctx ends, whose error Hold then returns. If the tasks change before that, it returns
// [ErrNotSteady].
func (a *App) Hold(ctx context.Context, held func(Held)) error {
	if !isClosed(a.joined) || a.State() != Running {
		return ErrNotSteady
	}
	cluster, err := a.cluster.ID(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	a.holds.Add(1)
	defer func() {
		a.holds.Add(-1)
		a.wakeWorkers()
		a.log.Info("processing was paused for a savepoint", "took", time.Since(began))
	}()
	tasks, err := a.commitAll(ctx)
	if err != nil {
		return err
	}
	held(Held{a.plan.App, cluster, a.countTasks(func(*plan.Sub) bool { return true }), tasks})
	for {
		if err := backoff.Sleep(ctx, holdPoll); err != nil {
			return err
		}
		now, err := a.commitAll(ctx)
		if err != nil {
			return err
		}
		if !slices.Equal(now, tasks) {
			return ErrNotSteady
		}
	}
}

// commitAll waits until the workers have nothing left to commit, and returns the sorted names of their tasks.
func (a *App) commitAll(ctx context.Context) ([]string, error) {
	type report struct {
		tasks     []string
		committed bool
	}
	for {
		reports := make(chan report, len(a.workers.all))
		for _, w := range a.workers.all {
			w.do(func() {
				r := report{committed: w.commitRest()}
				for _, t := range w.tasks {
					if !t.halted() {
						r.tasks = append(r.tasks, t.id.String())
					}
				}
				reports <- r
			})
		}
		all := report{[]string{}, true}
		for range a.workers.all {
			select {
			case r := <-reports:
				all = report{append(all.tasks, r.tasks...), all.committed && r.committed}
			case <-a.leaving:
				return nil, ErrNotSteady
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		if all.committed {
			return slices.Sorted(slices.Values(all.tasks)), nil
		}
		if err := backoff.Sleep(ctx, holdPoll); err != nil {
			return nil, err
		}
	}
}

// commitRest reports whether all work of the worker's tasks is committed. If not, it starts a commit if it can.
func (w *worker) commitRest() bool {
	touched := w.touched()
	if w.inFlight == nil && len(touched) > 0 {
		w.startCommit(touched)
	}
	calls := slices.ContainsFunc(w.calling, func(t *assignedTask) bool { return t.task.Busy() })
	return w.inFlight == nil && len(touched) == 0 && len(w.moving) == 0 && !calls
}
