// SPDX-License-Identifier: Apache-2.0

package runtime

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/runtime/order"
	"github.com/millrace/millrace/internal/runtime/task"
	"github.com/millrace/millrace/internal/runtime/topics"
)

// While a task of this instance waits for watermarks, the instance reads the group's offsets and the ends of the partitions
// before the hops. An idle application asks nothing.

const (
	// roundEvery is the time between two rounds, and slowRound that after stalledAfter without any change.
	roundEvery, slowRound, stalledAfter = 50 * time.Millisecond, 250 * time.Millisecond, 2 * time.Second
	// longestRound ends the wait for a topic that a pattern has matched, and that is deleted.
	longestRound = 10 * time.Second
	// startsEvery is how often the starts of the partitions are read. A task commits nothing for records that were deleted.
	startsEvery = time.Second
)

// A watermarker runs the rounds of an instance.
type watermarker struct {
	app     *App
	tracker order.Tracker

	known  *topics.Set
	hops   []order.Hop
	inputs []link.Partition // of all hops
	parts  []link.Partition // the inputs and the hops

	starts    map[link.Partition]link.Range
	startsAt  time.Time
	committed map[link.Partition]link.Position // as of the last round
	round     order.Round
	changed   time.Time
	before    map[link.Partition]order.Commit // those of the round before

	failed, stalled lastTime
}

func (a *App) trackWatermarks(ctx context.Context) {
	m := watermarker{app: a}
	for {
		select {
		case <-a.wantsRound:
		case <-ctx.Done():
			return
		}
		for waiting := a.waitingSlots(); len(waiting) > 0; waiting = a.waitingSlots() {
			began, every := time.Now(), roundEvery
			if err := m.look(ctx, waiting); err != nil && ctx.Err() == nil && m.failed.due(began, toldEvery) {
				a.log.Warn("records wait for their turn, and how far other tasks are can't be read", "err", err)
			}
			if time.Since(m.changed) > stalledAfter {
				every = slowRound
			}
			if link.Pause(ctx, every-time.Since(began)) != nil {
				return
			}
		}
		a.watermarks.Store(nil)
	}
}

func (a *App) waitingSlots() (waiting []*slot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.slots {
		if s.phase == running && s.waits.Load() {
			waiting = append(waiting, s)
		}
	}
	return waiting
}

// look runs a round, and gives its watermarks to tasks.
func (m *watermarker) look(ctx context.Context, slots []*slot) error {
	m.plan()
	ctx, cancel := m.app.throttle.withTimeout(ctx, longestRound)
	defer cancel()
	if err := m.read(ctx); err != nil {
		return err
	}
	marks, ends, starts := m.tracker.Observe(m.hops, &m.round), m.round.Ends, m.starts
	m.publish(marks, time.Now())
	for _, s := range slots {
		s.do(func(*worker) {
			if !s.started || s.halted() {
				return
			}
			for p := range s.inputs() {
				switch w, ok := marks[p.Topic]; {
				case !ok:
				case ends[p] <= starts[p].Start: // there is nothing to read first
					s.task.Observe(p.Topic, w, 0)
				default:
					s.task.Observe(p.Topic, w, ends[p])
				}
			}
			s.offer()
		})
	}
	return nil
}

// plan lists the partitions of the hops and of their inputs, if the topics have changed.
func (m *watermarker) plan() {
	known := m.app.topics.Load()
	if known == m.known {
		return
	}
	m.known, m.hops, m.startsAt = known, nil, time.Time{}
	inputs, parts := map[link.Partition]bool{}, map[link.Partition]bool{}
	for _, h := range m.app.plan.Hops {
		hop := order.Hop{Topic: h.Topic}
		for topic, sub := range known.Subs {
			read := cmp.Or(known.Backlogs[topic], topic)
			if sub == h.Writer && slices.ContainsFunc(h.Sources, func(n *plan.Node) bool { return n.Reads(read) }) {
				hop.Inputs = append(hop.Inputs, link.Partitions(topic, known.Topics[topic].Partitions)...)
				hop.Writers = max(hop.Writers, known.Topics[topic].Partitions)
			}
		}
		slices.SortFunc(hop.Inputs, func(x, y link.Partition) int { return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Num, y.Num)) })
		for _, p := range hop.Inputs {
			inputs[p], parts[p] = true, true
		}
		for _, p := range link.Partitions(h.Topic, known.Topics[h.Topic].Partitions) {
			parts[p] = true
		}
		m.hops = append(m.hops, hop)
	}
	m.inputs, m.parts = slices.Collect(maps.Keys(inputs)), slices.Collect(maps.Keys(parts))
}

// read fills in the next round.
func (m *watermarker) read(ctx context.Context) (err error) {
	a, r := m.app, order.Round{Commits: make(map[link.Partition]order.Commit, len(m.inputs))}
	if time.Since(m.startsAt) >= startsEvery {
		if m.starts, err = a.cluster.Ranges(ctx, m.parts); err != nil {
			return err
		}
		m.startsAt = time.Now()
	}
	committed, err := a.cluster.LastCommitted(ctx, m.inputs)
	if err != nil {
		return err
	}
	r.At = a.uptime()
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
	if !maps.Equal(r.Ends, m.round.Ends) {
		m.changed = time.Now()
	}
	m.committed, m.before, m.round = committed, m.round.Commits, r
	return nil
}

// uptime is the clock of package order.
func (a *App) uptime() int64 { return time.Since(a.began).Milliseconds() }

// noteWaits publishes whether a task waits for watermarks, and asks for them.
func (s *slot) noteWaits() {
	if waits := s.task.Waits(); s.waits.Swap(waits) != waits && waits {
		signal(s.home.app.wantsRound)
	}
}

// spaceFor returns the memory and the directory for the records that wait in the hops of an application.
func (a *App) spaceFor(known *topics.Set) *order.Space {
	const leastChunk, mostChunk = 2 << 10, 64 << 10
	queues := int64(1)
	for _, h := range a.plan.Hops {
		queues += int64(known.Tasks[h.Writer].Partitions) * int64(known.Topics[h.Topic].Partitions)
	}
	share := a.memory.queueShare() / 4 // for chunks that may spill, and again for the two of each queue that do not
	return &order.Space{Limit: share, Chunk: int(min(max(share/2/queues, leastChunk), mostChunk)), Dir: a.dir.path}
}
