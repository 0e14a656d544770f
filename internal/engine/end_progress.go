// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task"
)

// EndProgress is the progress of a run to an end.
type EndProgress struct {
	// Begun is false while the ends of the inputs are not known.
	Begun bool
	Step  ending.Step
	// Done counts the offsets that all instances have committed since this one started, and Left those that remain.
	// Both include repartition topics, so their sum grows.
	Done, Left int64

	// The following are the counts of this instance, without repartition topics.
	task.Tally
	Dropped map[task.Drop]int64
}

// An endMeter keeps the [EndProgress] up to date.
type endMeter struct {
	mu       sync.Mutex
	progress EndProgress
	first    map[kafkaio.Partition]int64 // the committed offsets of the first round
	changed  time.Time
}

// note takes the offsets of a round.
func (m *endMeter) note(run *ending.Run, inputs []ending.Input, r *order.Round) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.first == nil {
		m.first = map[kafkaio.Partition]int64{}
	}
	var done, left int64
	for _, in := range inputs {
		p := in.Partition
		at := r.Commits[p].Offset
		if _, ok := m.first[p]; !ok {
			m.first[p] = at
		}
		if done += at - m.first[p]; !in.Mark.Ended {
			left += max(0, min(r.Ends[p], run.EndOf(p))-at)
		}
	}
	p := &m.progress
	if !p.Begun || p.Step != run.Step || p.Done != done {
		m.changed = time.Now()
	}
	p.Begun, p.Step, p.Done, p.Left = true, run.Step, done, left
}

// still returns how long the run has made no progress.
func (m *endMeter) still() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.changed)
}

// count adds the records of a commit.
func (e *ender) count(t task.Tally) {
	if e == nil {
		return
	}
	internal := func(topic string, _ int64) bool { return e.topics.Load().Internal[topic] }
	maps.DeleteFunc(t.Read, internal)
	maps.DeleteFunc(t.Written, internal)
	e.meter.mu.Lock()
	defer e.meter.mu.Unlock()
	e.meter.progress.Add(t)
}

// EndProgress returns the progress of an App that has Config.End. The caller must not change the maps.
func (a *App) EndProgress() EndProgress {
	a.ender.meter.mu.Lock()
	p := a.ender.meter.progress
	a.ender.meter.mu.Unlock()
	a.dropLog.mu.Lock()
	defer a.dropLog.mu.Unlock()
	p.Dropped = maps.Clone(a.dropLog.total)
	return p
}
