// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A task that reads an ordered repartition topic (plan.Hop) restores event-time order, and so needs a watermark: how
// far the topic's writers have progressed. The watermarker computes watermarks in rounds, from the group's committed
// offsets and the end offsets of the writers' inputs. Rounds run only while a task of this instance waits for a
// watermark, or holds results that become due when other instances advance event time.

const (
	// Rounds are roundInterval apart, or slowRound once nothing has changed for stalledAfter.
	roundInterval, slowRound, stalledAfter = 50 * time.Millisecond, 250 * time.Millisecond, 2 * time.Second
	// steadyRound replaces roundInterval once steadyAfter rounds in a row have found new records. In a steady flow,
	// most readers learn their writers' progress from the records themselves.
	steadyRound, steadyAfter = 200 * time.Millisecond, 4
	// idleRound replaces slowRound if no record is waiting.
	idleRound = time.Second
	// endRound replaces roundInterval after the input of a run to an end is read.
	endRound = 20 * time.Millisecond
	// roundTimeout limits a round, which could otherwise wait forever for a deleted topic that had matched a pattern.
	roundTimeout = 10 * time.Second
	// startsInterval is how often the log start offsets are read. No task commits an offset for deleted records, so
	// without the start offsets such records would look unprocessed.
	startsInterval = time.Second
)

// A watermarker computes the watermarks for the tasks of an instance.
type watermarker struct {
	app        *App
	wantsRound chan struct{} // capacity 1: a task has begun to wait for watermarks
	published  atomic.Pointer[[]WatermarkProgress]

	// Owned by the goroutine of run.
	tracker order.Tracker

	known   *topics.Set
	hops    []order.Hop
	origins map[*plan.Node][]kafkaio.Partition // the inputs of operators whose time other tasks advance
	inputs  []kafkaio.Partition                // the writers' inputs, and all origins
	parts   []kafkaio.Partition                // inputs, and the ordered repartition topics

	starts    map[kafkaio.Partition]kafkaio.Range
	startsAt  time.Time
	committed map[kafkaio.Partition]kafkaio.Position // as of the last round
	round     order.Round
	changed   time.Time
	growing   int                                // the rounds in a row in which an end offset has changed
	before    map[kafkaio.Partition]order.Commit // the commits of the previous round

	failed, stalled rateLimit
}

func (m *watermarker) run(ctx context.Context) {
	if m.app.ender != nil {
		m.runToEnd(ctx)
		return
	}
	for {
		select {
		case <-m.wantsRound:
		case <-ctx.Done():
			return
		}
		for waiting := m.waitingTasks(); len(waiting) > 0; waiting = m.waitingTasks() {
			began, every := time.Now(), roundInterval
			if err := m.runRound(ctx, waiting); err != nil && ctx.Err() == nil && m.failed.due(began, logInterval) {
				m.app.log.Warn("records wait for event-time order, and the progress of other tasks can't be read", "err", err)
			}
			wakes := (<-chan struct{})(nil)
			switch {
			case m.growing >= steadyAfter:
				every = steadyRound
			case time.Since(m.changed) <= stalledAfter:
			case slices.ContainsFunc(waiting, func(t *assignedTask) bool { return t.waits.Load() }):
				every = slowRound
			default:
				every, wakes = idleRound, m.wantsRound
			}
			select {
			case <-time.After(every - time.Since(began)):
			case <-wakes:
			case <-ctx.Done():
				return
			}
		}
		m.published.Store(nil)
		m.growing = 0
	}
}

// runToEnd replaces run if the input has an end. Rounds then run all the time, because they also find that end.
func (m *watermarker) runToEnd(ctx context.Context) {
	for e := m.app.ender; ; {
		var err error
		began, every := time.Now(), idleRound
		if e.run.Load().Done {
			m.published.Store(nil)
			err = e.checkForNewRun(ctx)
		} else {
			err, every = m.runRound(ctx, m.waitingTasks()), m.endInterval()
		}
		switch {
		case errors.Is(err, errOtherEnd):
			m.app.fail(err)
			return
		case errors.Is(err, errStaleRound):
			continue
		case err != nil && ctx.Err() == nil && m.failed.due(began, logInterval):
			m.app.log.Warn("the progress of the run can't be read", "err", err)
		}
		if backoff.Sleep(ctx, every-time.Since(began)) != nil {
			return
		}
	}
}

// endInterval returns the time between two rounds of a run to an end.
func (m *watermarker) endInterval() time.Duration {
	switch {
	case m.growing >= steadyAfter:
		return steadyRound
	case time.Since(m.changed) > stalledAfter:
		return slowRound
	case m.app.ender.run.Load().Step > ending.Reading:
		return endRound
	}
	return roundInterval
}

func (m *watermarker) waitingTasks() (waiting []*assignedTask) {
	a := m.app
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks.byID {
		if t.phase == running && (t.waits.Load() || t.listens.Load() || a.ender != nil) {
			waiting = append(waiting, t)
		}
	}
	return waiting
}

// runRound computes the watermarks and passes them to tasks.
func (m *watermarker) runRound(ctx context.Context, tasks []*assignedTask) error {
	m.listPartitions()
	ctx, cancel := m.app.throttle.withTimeout(ctx, roundTimeout)
	defer cancel()
	if err := m.read(ctx); err != nil {
		return err
	}
	run, err := m.app.ender.observe(ctx, m.committed, &m.round)
	if err != nil {
		return err
	}
	r, starts, drained := &m.round, m.starts, map[kafkaio.Partition]int64{}
	r.Reaches = make(map[*plan.Node]order.Reach, len(m.origins))
	for n, origins := range m.origins {
		r.Reaches[n] = m.tracker.Reach(origins, r)
		for _, p := range origins {
			drained[p] = m.tracker.Settled(p, r)
		}
	}
	m.app.ender.endTime(run, r)
	marks, ends, reaches := m.tracker.Observe(m.hops, r), r.Ends, r.Reaches
	m.publish(marks, time.Now())
	for _, t := range tasks {
		t.do(func(*worker) {
			if !t.started || t.halted() {
				return
			}
			for p := range t.inputs() {
				if at, ok := drained[p]; ok {
					t.task.Drained(p.Topic, at)
				}
				switch w, ok := marks[p.Topic]; {
				case !ok:
				case ends[p] <= starts[p].Start: // the partition has no records to read first
					t.task.Observe(p.Topic, w, 0)
				default:
					t.task.Observe(p.Topic, w, ends[p])
				}
			}
			for n, reach := range reaches {
				t.task.Reach(n, reach)
			}
			if run != nil {
				t.task.Follow(run)
			}
			t.schedule()
		})
	}
	return nil
}

// listPartitions recomputes hops, origins, inputs and parts if the topics have changed.
func (m *watermarker) listPartitions() {
	known := m.app.topics.Load()
	if known == m.known {
		return
	}
	m.known, m.hops, m.origins, m.startsAt = known, nil, map[*plan.Node][]kafkaio.Partition{}, time.Time{}
	var inputs, hops []kafkaio.Partition
	for _, h := range m.app.plan.Hops {
		hop := order.Hop{Topic: h.Topic, Inputs: m.partitionsOf(h.Causes), Timers: h.Timers}
		for _, p := range hop.Inputs {
			hop.Writers = max(hop.Writers, (p.Num+1)*int32(len(h.Writers)))
		}
		inputs, hops = append(inputs, hop.Inputs...), append(hops, kafkaio.Partitions(h.Topic, known.Topics[h.Topic].Partitions)...)
		m.hops = append(m.hops, hop)
	}
	for _, sub := range m.app.plan.Subs {
		for _, n := range sub.Nodes {
			if origins := sub.TimeRule(n).Origins; origins != nil {
				m.origins[n] = m.partitionsOf(origins)
				inputs = append(inputs, m.origins[n]...)
			}
		}
	}
	if m.app.ender != nil {
		inputs, hops = append(inputs, known.Inputs()...), append(hops, m.app.ender.runs.Partition())
	}
	m.inputs, m.parts = distinct(inputs), distinct(append(hops, inputs...))
}

// partitionsOf returns the partitions that sources read.
func (m *watermarker) partitionsOf(sources []*plan.Node) (parts []kafkaio.Partition) {
	for topic, sub := range m.known.Subs {
		read := cmp.Or(m.known.Backlogs[topic], topic)
		if slices.ContainsFunc(sources, func(n *plan.Node) bool { return n.Reads(read) && slices.Contains(sub.Sources, n) }) {
			parts = append(parts, kafkaio.Partitions(topic, m.known.Topics[topic].Partitions)...)
		}
	}
	return distinct(parts)
}

// distinct returns each of the partitions once, in order.
func distinct(parts []kafkaio.Partition) []kafkaio.Partition {
	return slices.Compact(slices.SortedFunc(slices.Values(parts), func(x, y kafkaio.Partition) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Num, y.Num))
	}))
}

// read fetches the offsets for the next round.
func (m *watermarker) read(ctx context.Context) (err error) {
	a, r := m.app, order.Round{Commits: make(map[kafkaio.Partition]order.Commit, len(m.inputs))}
	if time.Since(m.startsAt) >= startsInterval {
		if m.starts, err = a.cluster.Ranges(ctx, m.parts); err != nil {
			return err
		}
		m.startsAt = time.Now()
	}
	committed, err := a.cluster.LastCommitted(ctx, m.inputs)
	if err != nil {
		return err
	}
	r.At, r.Latest = a.uptime(), time.Now().UnixMilli()+min(plan.MostAheadMs, cmp.Or(a.cfg.MaxAhead.Milliseconds(), plan.MostAheadMs))
	if r.Ends, err = a.cluster.HighWatermarks(ctx, m.parts); err != nil {
		return err
	}
	for _, p := range m.inputs {
		c, ok := m.round.Commits[p]
		if at := committed[p]; !ok || at != m.committed[p] {
			origin := task.Origin{Position: task.Position{Offset: at.Offset}, Metadata: at.Metadata}
			c, m.changed = task.CommitOf(m.known.Subs[p.Topic], cmp.Or(m.known.Backlogs[p.Topic], p.Topic), p, origin), time.Now()
		}
		c.Offset = max(c.Offset, m.starts[p].Start)
		r.Commits[p] = c
	}
	if maps.Equal(r.Ends, m.round.Ends) {
		m.growing = 0
	} else {
		m.changed, m.growing = time.Now(), m.growing+1
	}
	m.committed, m.before, m.round = committed, m.round.Commits, r
	return nil
}

// noteWaits publishes whether the task waits for watermarks, and wakes the watermarker when it begins to.
func (t *assignedTask) noteWaits() {
	waits, listens := t.task.Waits(), t.task.Listens()
	if waited, listened := t.waits.Swap(waits), t.listens.Swap(listens); waits && !waited || listens && !listened {
		signal(t.app.watermarker.wantsRound)
	}
}
