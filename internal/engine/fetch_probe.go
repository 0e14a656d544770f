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

// probeInterval is the time between two looks at inputs that bring nothing.
const probeInterval = time.Second

// confirmationMaxAge is how old the last confirmation of an input's end may be for the
// time since to count as idle: a look may be missed, not two.
const confirmationMaxAge = 2*probeInterval + probeInterval/2

// A prober asks the brokers about inputs that bring nothing, so that a task does not
// wait for records that are not there, and knows an idle input from a broker that is
// away. Fetches alone do not tell: one that brings no record is not seen, and the
// markers of transactions and what compaction has left out look like records that
// are missing.
type prober struct {
	app  *App
	seen map[kafkaio.Partition]int64 // where inputs stood at the last look
}

func (p *prober) run(ctx context.Context) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	var weighed time.Time
	for {
		select {
		case now := <-tick.C:
			p.check(ctx)
			p.app.dropLog.flush(p.app.log, now)
			p.flushFailureLogs(now)
			if now.Sub(weighed) >= diskUsageInterval {
				weighed = now
				p.measureDisk()
			}
		case <-ctx.Done():
			return
		}
	}
}

// A idleInput input is one that brings nothing, and its task cares, or it looks as if there were more.
type idleInput struct {
	task *assignedTask
	part kafkaio.Partition
	in   *inputState
	at   int64
}

// check asks for the ends of inputs that stand where they stood at the last look.
func (p *prober) check(ctx context.Context) {
	asked := p.idleInputs()
	if len(asked) == 0 {
		return
	}
	var parts []kafkaio.Partition
	for _, q := range asked {
		parts = append(parts, q.part)
	}
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	ends, err := p.app.cluster.Ends(ctx, parts)
	now := time.Now()
	for _, q := range asked {
		end, ok := ends[q.part]
		switch {
		case err != nil || !ok:
			p.notify(q, func() (bool, error) { q.task.task.Doubt(q.part.Topic); return false, nil })
		case q.at >= end.Offset || p.isGap(ctx, q, end.Offset):
			p.notify(q, func() (bool, error) {
				if q.in.fetched.Load() != q.at && q.in.fetched.Load() < end.Offset {
					return false, nil // it has moved since
				}
				return q.task.task.Confirm(now.UnixMilli(), q.part.Topic)
			})
		default:
			p.notify(q, func() (bool, error) { q.task.task.Doubt(q.part.Topic); return false, nil })
		}
	}
}

// idleInputs lists the inputs to ask for, and notes where all of them stand.
func (p *prober) idleInputs() []idleInput {
	a := p.app
	a.mu.Lock()
	defer a.mu.Unlock()
	var asked []idleInput
	seen := map[kafkaio.Partition]int64{}
	for _, t := range a.tasks.byID {
		if t.phase != running {
			continue
		}
		cares := len(t.inputs()) > 1 || t.feedsWatermarks || t.needsWatermarks || a.cfg.SourceIdleness > 0
		for part, in := range t.inputs() {
			at := in.fetched.Load()
			if !cares && at >= in.end.Load() {
				continue
			}
			was, known := p.seen[part]
			seen[part] = at
			empty, paused := in.queue.empty()
			if known && was == at && empty && !paused {
				asked = append(asked, idleInput{t, part, in, at})
			}
		}
	}
	p.seen = seen
	return asked
}

// isGap tells whether there is no record between where an input stands and the end.
func (p *prober) isGap(ctx context.Context, q idleInput, end int64) bool {
	const markers = 16 // more offsets than that are likely to have records
	if end-q.at > markers && p.app.throttle.active() {
		return false // the input waits for a quota, which a second read of its records would use up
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

// skipGap has a task go on behind offsets that bring no records, and commit that: else it would lag for ever.
// One that has records left before them is asked again at a later look.
func (t *assignedTask) skipGap(p kafkaio.Partition, from int64, to task.Position) (moved bool) {
	in := t.inputs()[p]
	if in.fetched.Load() != from || !t.task.Pass(p.Topic, from, to) {
		return false
	}
	if in.fetched.CompareAndSwap(from, to.Offset); !t.task.Unfinished() {
		in.position.Store(t.task.Input(p.Topic).Position())
	}
	return true
}

// notify gives the task's worker an answer, and has it look at the task again.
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

// flushFailureLogs logs what the tasks and global tables have left untold.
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

// diskUsageInterval is the time between two looks at how much state is on disk.
const diskUsageInterval = 30 * time.Second

// measureDisk notes how much the states of running tasks take on disk.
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
