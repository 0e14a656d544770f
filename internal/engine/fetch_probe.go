// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
)

// probeInterval is the time between two checks of idle inputs.
const probeInterval = time.Second

// confirmationMaxAge is how long an input counts as idle after a check has confirmed that it has no new records. It
// tolerates one missed check, but not two.
const confirmationMaxAge = 2*probeInterval + probeInterval/2

// A prober requests the end offsets of inputs that deliver no records. A task then does not wait for records that do
// not exist, and can distinguish an idle input from an unreachable broker. Fetches are not enough for that. Empty
// responses do not reach the task, and transaction markers and compacted offsets look like outstanding records.
//
// The prober's goroutine also flushes rate-limited logs and measures disk use.
type prober struct {
	app  *App
	seen map[kafkaio.Partition]int64 // the fetch position of each input at the last check
}

func (p *prober) run(ctx context.Context) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	var measured time.Time
	for {
		select {
		case now := <-tick.C:
			p.check(ctx)
			p.app.parts.age()
			p.app.dropLog.flush(p.app.log, now)
			p.flushFailureLogs(now)
			if now.Sub(measured) >= diskUsageInterval {
				measured = now
				p.measureDisk()
			}
		case <-ctx.Done():
			return
		}
	}
}

// An idleInput is an input that delivers no records and must be checked. Either it appears to lag, or its task needs to
// know whether it is idle. The field at is its fetch position.
type idleInput struct {
	task *assignedTask
	part kafkaio.Partition
	in   *inputState
	at   int64
}

// check requests the end offsets of the inputs that have not advanced since the last check, and informs their tasks.
func (p *prober) check(ctx context.Context) {
	idle := p.idleInputs()
	if len(idle) == 0 {
		return
	}
	var parts []kafkaio.Partition
	for _, q := range idle {
		parts = append(parts, q.part)
	}
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	ends, err := p.app.cluster.Ends(ctx, parts)
	now := time.Now()
	for _, q := range idle {
		end, ok := ends[q.part]
		switch {
		case err != nil || !ok:
			p.notify(q, func() (bool, error) { q.task.task.Inputs().ResetIdle(q.part.Topic); return false, nil })
		case q.at >= end.Offset || p.isGap(ctx, q, end.Offset):
			p.notify(q, func() (bool, error) {
				if q.in.fetched.Load() != q.at && q.in.fetched.Load() < end.Offset {
					return false, nil // the input has fetched more since the check
				}
				return q.task.task.Confirm(now.UnixMilli(), q.part.Topic)
			})
		default:
			p.notify(q, func() (bool, error) { q.task.task.Inputs().ResetIdle(q.part.Topic); return false, nil })
		}
	}
}

// idleInputs returns the inputs to check, and updates p.seen.
func (p *prober) idleInputs() []idleInput {
	a := p.app
	a.mu.Lock()
	defer a.mu.Unlock()
	var idle []idleInput
	seen := map[kafkaio.Partition]int64{}
	for _, t := range a.tasks.byID {
		if t.phase != running {
			continue
		}
		needsIdleness := len(t.inputs()) > 1 || t.feedsWatermarks || t.needsWatermarks || a.cfg.SourceIdleness > 0 || a.ender != nil
		for part, in := range t.inputs() {
			at := in.fetched.Load()
			if !needsIdleness && at >= in.end.Load() {
				continue
			}
			was, known := p.seen[part]
			seen[part] = at
			empty, paused := in.queue.empty()
			if known && was == at && empty && !paused {
				idle = append(idle, idleInput{t, part, in, at})
			}
		}
	}
	p.seen = seen
	return idle
}

// isGap reports whether an input has no records between its position and the given end offset. If so, the task skips
// these offsets.
func (p *prober) isGap(ctx context.Context, q idleInput, end int64) bool {
	const markers = 16 // a gap of more offsets than this probably has records
	if end-q.at > markers && p.app.throttle.active() {
		return false // a broker quota throttles the input, and a second read would use it up
	}
	r := p.app.cluster.Read(q.part, p.app.topics.Load().Topics[q.part.Topic].ID, q.at, end)
	for {
		recs, next, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			p.notify(q, func() (bool, error) {
				return q.task.skipGap(q.part, q.at, task.Position{Offset: end, Epoch: next.Epoch}), nil
			})
			return true
		}
		if err != nil || len(recs) > 0 {
			return false
		}
	}
}

// skipGap advances a task past offsets without records, so that it commits them and its lag reaches zero. If the task
// still has earlier records to process, a later check tries again.
func (t *assignedTask) skipGap(p kafkaio.Partition, from int64, to task.Position) (moved bool) {
	in := t.inputs()[p]
	if in.fetched.Load() != from || !t.task.Inputs().Pass(p.Topic, from, to) {
		return false
	}
	if in.fetched.CompareAndSwap(from, to.Offset); !t.task.Unfinished() {
		in.position.Store(t.task.Inputs().Of(p.Topic).Position())
	}
	return true
}

// notify runs the function result on the task's worker, and schedules the task.
func (p *prober) notify(q idleInput, result func() (moved bool, err error)) {
	t := q.task
	t.do(func(w *worker) {
		if t.leaving || t.discarded || !t.started {
			return
		}
		moved, err := result()
		if err != nil {
			w.fail(err)
			return
		}
		if moved {
			w.afterRun(t)
		}
		t.schedule()
	})
}

// flushFailureLogs logs the pending failures of tasks and global tables.
func (p *prober) flushFailureLogs(now time.Time) {
	a := p.app
	a.mu.Lock()
	tasks, globals := a.tasks.sorted(), a.globals.all
	a.mu.Unlock()
	for _, t := range tasks {
		t.failures.flush(a.log, now, false)
	}
	for _, g := range globals {
		g.failures.flush(a.log, now, false)
	}
}

// diskUsageInterval is the time between two calls of measureDisk.
const diskUsageInterval = 30 * time.Second

// measureDisk records the size on disk of each task's state.
func (p *prober) measureDisk() {
	a := p.app
	if a.dir.Path == "" {
		return
	}
	a.mu.Lock()
	tasks := a.tasks.sorted()
	a.mu.Unlock()
	for _, t := range tasks {
		if len(t.sub.Stores) > 0 {
			t.disk.Store(a.dir.Size(a.stores.TaskDir(t.id)))
		}
	}
}
