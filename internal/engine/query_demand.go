// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// demandInterval is the least time between two commits of a task that queries or watermarks bring on.
const demandInterval = 100 * time.Millisecond

// A commitDemand waits until a task has committed its inputs up to some offsets, and brings the commit on. It
// belongs to the task's worker.
type commitDemand struct {
	task *assignedTask
	upTo map[kafkaio.Partition]int64
	met  chan struct{} // closed when it is, and when the task ends
	then func()        // called when it is; nil: nothing
}

// AwaitCommitted waits until a task of this instance has committed its inputs up to offsets, and has it commit
// soon. The error is an [*ElsewhereError], or that of ctx.
func (a *App) AwaitCommitted(ctx context.Context, id assign.TaskID, upTo map[kafkaio.Partition]int64) error {
	p, err := a.Part(id)
	if err == nil && p.task == nil { // a global table commits nothing
		err = &ElsewhereError{Task: id}
	}
	if err != nil {
		return err
	}
	d := &commitDemand{task: p.task, upTo: upTo, met: make(chan struct{})}
	p.task.do(func(w *worker) { w.demands = append(w.demands, d) })
	select {
	case <-d.met:
	case <-a.done:
	case <-ctx.Done():
		p.task.do(func(w *worker) {
			w.demands = slices.DeleteFunc(w.demands, func(x *commitDemand) bool { return x == d })
		})
		return fmt.Errorf("%w: %s", context.Cause(ctx), d.describe())
	}
	return p.Check()
}

// Committed returns the offset up to which the task has committed an input, or -1. Queries see all that the records
// before it have done.
func (p *Part) Committed(input kafkaio.Partition) int64 {
	if p.task != nil {
		if in := p.task.inputs()[input]; in != nil {
			return in.committed.Load()
		}
	}
	return -1
}

// Ends gives the ends of partitions: all that was committed before the call lies before them.
func (a *App) Ends(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	if a.cfg.Guarantee != ExactlyOnce {
		return a.cluster.Ends(ctx, parts)
	}
	// The last stable offset may lie before a committed transaction: Apache Kafka writes the markers after
	// it has answered the commit, and an older transaction may be open.
	return a.cluster.Settled(ctx, parts, nil)
}

// watchTime is for how long the changes of a task are watched after each call of Watch.
const watchTime = 10 * time.Second

// Watch has tasks of this instance commit soon what they do, for a while: somebody follows their changes.
func (a *App) Watch(tasks []assign.TaskID) {
	until := time.Now().Add(watchTime).UnixNano()
	for _, id := range tasks {
		if p, err := a.Part(id); err == nil && p.task != nil {
			w := p.task.worker()
			w.watched.Store(until)
			signal(w.wake)
		}
	}
}

func (w *worker) isWatched(now time.Time) bool { return now.UnixNano() < w.watched.Load() }

// dueByDemand ends the demands that are met. It returns the tasks that somebody waits for, and whose last commit was long
// enough ago.
func (w *worker) dueByDemand(now time.Time) []*assignedTask {
	w.demandedAt = time.Time{}
	watched := w.isWatched(now)
	feeds := len(w.app.plan.Hops) > 0 && w.out.txn == nil // without transactions, the interval is too long for watermarks
	if !watched && !feeds && len(w.demands) == 0 {
		return nil
	}
	w.demands = slices.DeleteFunc(w.demands, func(d *commitDemand) bool {
		if d.task.discarded || isClosed(d.task.released) || d.isCommitted(w.inFlight) {
			d.end()
			return true
		}
		return false
	})
	var due []*assignedTask
	for _, t := range w.active {
		waits := func(d *commitDemand) bool { return d.task == t && d.isProcessed() }
		if !t.touched || !watched && !(feeds && t.feedsWatermarks) && !slices.ContainsFunc(w.demands, waits) {
			continue
		}
		at := t.frozenAt.Add(demandInterval)
		if !now.Before(at) {
			due = append(due, t)
		} else if w.demandedAt.IsZero() || at.Before(w.demandedAt) {
			w.demandedAt = at
		}
	}
	return due
}

// end tells those that wait.
func (d *commitDemand) end() {
	if d.then != nil && !d.task.discarded && !isClosed(d.task.released) {
		d.then()
	}
	close(d.met)
}

// describe says what a demand waits for.
func (d *commitDemand) describe() string {
	inputs := d.task.inputs()
	for p, offset := range d.upTo {
		if in := inputs[p]; in != nil && in.position.Load() < offset { // else it has just come to the task
			return fmt.Sprintf("task %s has processed %s up to offset %d, and not yet %d", d.task.id, p, in.position.Load()-1, offset-1)
		}
	}
	return fmt.Sprintf("task %s has not committed what it has processed", d.task.id)
}

func (d *commitDemand) isProcessed() bool {
	return d.isMet(func(in *inputState) int64 { return in.position.Load() })
}

// isMet reports whether the inputs are as far as they are to be, by what at says of one.
func (d *commitDemand) isMet(at func(*inputState) int64) bool {
	inputs := d.task.inputs()
	for p, offset := range d.upTo {
		if in := inputs[p]; in == nil || at(in) < offset {
			return false
		}
	}
	return true
}

// isCommitted reports whether a demand is met. A task that has done nothing since its last commit stands where
// it was committed.
func (d *commitDemand) isCommitted(inFlight *commit) bool {
	if !d.task.touched && !inFlight.has(d.task) {
		return d.isProcessed()
	}
	return d.isMet(func(in *inputState) int64 { return in.committed.Load() })
}
