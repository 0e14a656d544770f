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

// probeEvery is the time between two looks at inputs that bring nothing.
const probeEvery = time.Second

// confirmEvery is how old the last confirmation of an input's end may be for the
// time since to count as idle: a look may be missed, not two.
const confirmEvery = 2*probeEvery + probeEvery/2

// A prober asks the brokers about inputs that bring nothing, so that a task does not
// wait for records that are not there, and knows an idle input from a broker that is
// away. Fetches alone do not tell: one that brings no record is not seen, and the
// markers of transactions and what compaction has left out look like records that
// are missing.
type prober struct {
	app  *App
	seen map[kafkaio.Partition]int64 // where inputs stood at the last look
}

func (a *App) probe(ctx context.Context) {
	p := prober{app: a, seen: map[kafkaio.Partition]int64{}}
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	var weighed time.Time
	for {
		select {
		case now := <-tick.C:
			p.look(ctx)
			a.dropLog.tell(a.log, now)
			a.tellFailures(now)
			if now.Sub(weighed) >= weighEvery {
				weighed = now
				a.weigh()
			}
		case <-ctx.Done():
			return
		}
	}
}

// A quiet input is one that brings nothing, and its task cares, or it looks as if there were more.
type quiet struct {
	slot *slot
	part kafkaio.Partition
	in   *progress
	at   int64
}

// look asks for the ends of inputs that stand where they stood at the last look.
func (p *prober) look(ctx context.Context) {
	asked := p.quiet()
	if len(asked) == 0 {
		return
	}
	var parts []kafkaio.Partition
	for _, q := range asked {
		parts = append(parts, q.part)
	}
	ctx, cancel := context.WithTimeout(ctx, probeEvery)
	defer cancel()
	ends, err := p.app.cluster.Ends(ctx, parts)
	now := time.Now()
	for _, q := range asked {
		end, ok := ends[q.part]
		switch {
		case err != nil || !ok:
			p.tell(q, func() (bool, error) { q.slot.task.Doubt(q.part.Topic); return false, nil })
		case q.at >= end.Offset || p.gap(ctx, q, end.Offset):
			p.tell(q, func() (bool, error) {
				if q.in.fetched.Load() != q.at && q.in.fetched.Load() < end.Offset {
					return false, nil // it has moved since
				}
				return q.slot.task.Confirm(now.UnixMilli(), q.part.Topic)
			})
		default:
			p.tell(q, func() (bool, error) { q.slot.task.Doubt(q.part.Topic); return false, nil })
		}
	}
}

// quiet lists the inputs to ask for, and notes where all of them stand.
func (p *prober) quiet() []quiet {
	a := p.app
	a.mu.Lock()
	defer a.mu.Unlock()
	var asked []quiet
	seen := map[kafkaio.Partition]int64{}
	for _, s := range a.slots {
		if s.phase != running {
			continue
		}
		cares := len(s.inputs()) > 1 || s.feeds || s.sorts || a.cfg.SourceIdleness > 0
		for part, in := range s.inputs() {
			at := in.fetched.Load()
			if !cares && at >= in.end.Load() {
				continue
			}
			was, known := p.seen[part]
			seen[part] = at
			empty, paused := in.queue.empty()
			if known && was == at && empty && !paused {
				asked = append(asked, quiet{s, part, in, at})
			}
		}
	}
	p.seen = seen
	return asked
}

// gap tells whether there is no record between where an input stands and the end.
func (p *prober) gap(ctx context.Context, q quiet, end int64) bool {
	const markers = 16 // more offsets than that are likely to have records
	if end-q.at > markers && p.app.throttle.active() {
		return false // the input waits for a quota, which a second read of its records would use up
	}
	r := p.app.cluster.Read(q.part, p.app.topics.Load().Topics[q.part.Topic].ID, q.at, end)
	for {
		recs, next, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			p.tell(q, func() (bool, error) {
				return q.slot.pass(q.part, q.at, task.Position{Offset: end, Epoch: next.Epoch}), nil
			})
			return true
		}
		if err != nil || len(recs) > 0 {
			return false
		}
	}
}

// pass has a task go on behind offsets that bring no records, and commit that: else it would lag for ever.
// One that has records left before them is asked again at a later look.
func (s *slot) pass(p kafkaio.Partition, from int64, to task.Position) (moved bool) {
	in := s.inputs()[p]
	if in.fetched.Load() != from || !s.task.Pass(p.Topic, from, to) {
		return false
	}
	if in.fetched.CompareAndSwap(from, to.Offset); !s.task.Unfinished() {
		in.position.Store(s.task.Input(p.Topic).Position())
	}
	return true
}

// tell gives the task's worker an answer, and has it look at the task again.
func (p *prober) tell(q quiet, answer func() (moved bool, err error)) {
	s := q.slot
	s.do(func(w *worker) {
		if s.leaving || s.discarded || !s.started {
			return
		}
		moved, err := answer()
		if err != nil {
			w.failed(err)
			return
		}
		if moved {
			w.ran(s)
		}
		s.offer()
	})
}
