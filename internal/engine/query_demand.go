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

// demandInterval is the minimum time between a task's commit and an early commit that follows it. Queries trigger early
// commits, and so do downstream tasks that wait for a watermark.
const demandInterval = 100 * time.Millisecond

// A commitDemand asks a task to commit its inputs up to given offsets soon. It belongs to the task's worker.
type commitDemand struct {
	task *assignedTask
	upTo map[kafkaio.Partition]int64
	met  chan struct{} // closed when the demand is met or the task ends
	then func()        // called when the demand is met; may be nil
}

// AwaitCommitted makes a task of this instance commit soon, and waits until it has committed its inputs up to the given
// offsets. The error is an [*ElsewhereError], or that of ctx.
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

// Committed returns the task's committed offset of an input, or -1. Queries see all effects of the records before it.
func (p *Part) Committed(input kafkaio.Partition) int64 {
	if p.task != nil {
		if in := p.task.inputs()[input]; in != nil {
			return in.committed.Load()
		}
	}
	return -1
}

// Ends returns end offsets that lie after every record that was committed before the call.
func (a *App) Ends(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	if a.cfg.Guarantee != ExactlyOnce {
		return a.cluster.Ends(ctx, parts)
	}
	// The last stable offset may lie before a committed transaction: Apache Kafka writes the markers after it has
	// acknowledged the commit, and an older transaction may still be open.
	return a.cluster.Settled(ctx, parts, nil)
}

// watchTime is how long a call of Watch stays in effect.
const watchTime = 10 * time.Second

// Watch makes tasks of this instance commit promptly for the next 10 s, because a client follows their changes.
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

// dueByDemand completes the demands that are met. It returns the tasks whose commit a query or a watermark waits for,
// and whose last commit was at least demandInterval ago.
func (w *worker) dueByDemand(now time.Time) []*assignedTask {
	w.demandedAt = time.Time{}
	watched := w.isWatched(now)
	feeds := len(w.app.plan.Hops) > 0 && w.out.txn == nil // under at-least-once, commits are otherwise too rare for watermarks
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

// end releases the demand's waiters.
func (d *commitDemand) end() {
	if d.then != nil && !d.task.discarded && !isClosed(d.task.released) {
		d.then()
	}
	close(d.met)
}

// describe explains why the demand is not met.
func (d *commitDemand) describe() string {
	inputs := d.task.inputs()
	for p, offset := range d.upTo {
		if in := inputs[p]; in != nil && in.position.Load() < offset { // otherwise the task has just reached the offset
			return fmt.Sprintf("task %s has processed %s up to offset %d, and not yet %d", d.task.id, p, in.position.Load()-1, offset-1)
		}
	}
	return fmt.Sprintf("task %s has not committed the records it has processed", d.task.id)
}

func (d *commitDemand) isProcessed() bool {
	return d.isMet(func(in *inputState) int64 { return in.position.Load() })
}

// isMet reports whether all inputs have reached their offsets. The function at returns an input's current offset.
func (d *commitDemand) isMet(at func(*inputState) int64) bool {
	inputs := d.task.inputs()
	for p, offset := range d.upTo {
		if in := inputs[p]; in == nil || at(in) < offset {
			return false
		}
	}
	return true
}

// isCommitted reports whether the demand is met. For a task without work since its last commit, the processed position
// counts as committed.
func (d *commitDemand) isCommitted(inFlight *commit) bool {
	if !d.task.touched && !inFlight.has(d.task) {
		return d.isProcessed()
	}
	return d.isMet(func(in *inputState) int64 { return in.committed.Load() })
}
