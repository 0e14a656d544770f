// SPDX-License-Identifier: Apache-2.0

package order

import (
	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// Linger is how long, in ms, a record waits for older ones that producers have yet to send to other partitions.
const Linger = 100

// A Hop is an ordered repartition topic, with the partitions whose records reach it.
type Hop struct {
	Topic   string
	Writers int32
	Inputs  []assign.Partition
	Timers  []*plan.Node // see [plan.Hop]
}

// A Commit is how far an input is processed. All that follows from that is in the repartition topics.
type Commit struct {
	Offset int64
	Floor  Key // no later record of the input causes a lower key
	// Reached is the highest event time of a source partition, NoTime if it has none.
	Reached int64
	// Due has for the timers of the task the time at which they may send their next results.
	Due map[*plan.Node]int64
}

// A Round is one look at the cluster. The commits are read first, so the ends lie behind all that they cover.
type Round struct {
	Commits map[assign.Partition]Commit // of all inputs
	At      int64                       // a time before the ends were read
	Ends    map[assign.Partition]int64  // high watermarks of all inputs and hops
	Latest  int64                       // an event time beyond it is that of a wrong clock
	Reaches map[*plan.Node]Reach        // of all timers
}

// A Reach is how far the source partitions of an operator are.
type Reach struct {
	Time    int64 // the highest event time of any, NoTime if none has one
	Seen    int64 // when that was known: see [Bound]
	Settled int64 // Time covers all records that were on the broker by this time
}

// A Watermark bounds the records of a repartition topic that lie behind the ends of its round.
type Watermark struct {
	Bound   Bound
	Writers int32
	HeldBy  assign.Partition // the source partition that is furthest behind
}

// A Tracker derives watermarks from rounds. The zero value is ready.
type Tracker struct {
	inputs map[assign.Partition]*input
}

// A mark is a bound with the source partition that limits it.
type mark struct {
	Bound
	heldBy assign.Partition
}

// An input inherits the bound of what comes into it, once it has committed all that was there at the time of that bound.
type input struct {
	reached mark
	goal    mark
	goalEnd int64
}

// Observe returns the watermarks of a round, by topic. A hop comes after those that it reads.
func (t *Tracker) Observe(hops []Hop, r *Round) map[string]Watermark {
	marks := make(map[string]Watermark, len(hops))
	for _, h := range hops {
		all := Watermark{Bound: UpTo(MaxKey), Writers: h.Writers}
		var lowest mark
		for i, p := range h.Inputs {
			coming := mark{SeenBy(r.At - Linger), p}
			if before, ok := marks[p.Topic]; ok {
				coming = mark{before.Bound, before.HeldBy}
			}
			m := t.advance(p, coming, r)
			for _, n := range h.Timers {
				m.Bound = m.And(r.boundOfTimer(p, n))
			}
			if all.Bound = all.Bound.And(m.Bound); i == 0 || m.isBehind(lowest) {
				lowest = m
			}
		}
		all.HeldBy = lowest.heldBy
		marks[h.Topic] = all
	}
	return marks
}

// boundOfTimer returns the bound of the results that an operator holds back in the task of an input. Like an input that is
// read to its end, they hold nothing back while they are not due.
func (r *Round) boundOfTimer(p assign.Partition, n *plan.Node) Bound {
	due, ok := r.Commits[p].Due[n]
	if !ok || mutant.On(mutant.IdleWithResultsDue) {
		return UpTo(MaxKey)
	}
	bound := UpTo(DueKey(due, n.ID, 0))
	if reach := r.Reaches[n]; due > reach.Time {
		return bound.Or(SeenBy(reach.Settled))
	}
	return bound
}

// Reach returns how far source partitions are in a round.
func (t *Tracker) Reach(sources []assign.Partition, r *Round) Reach {
	reach := Reach{Time: plan.NoTime, Seen: r.At, Settled: r.At - Linger}
	for _, p := range sources {
		if at := r.Commits[p].Reached; at <= r.Latest {
			reach.Time, reach.Settled = max(reach.Time, at), min(reach.Settled, t.Settled(p, r))
		}
	}
	return reach
}

// Settled returns the time by which a record must have been seen for a source partition to have no unprocessed one before it.
func (t *Tracker) Settled(source assign.Partition, r *Round) int64 {
	return t.advance(source, mark{SeenBy(r.At - Linger), source}, r).Settled()
}

// advance returns the bound of the records that an input has yet to cause.
func (t *Tracker) advance(p assign.Partition, coming mark, r *Round) mark {
	if t.inputs == nil {
		t.inputs = map[assign.Partition]*input{}
	}
	in, done, end := t.inputs[p], r.Commits[p], r.Ends[p]
	if in == nil {
		in = &input{reached: mark{heldBy: p}, goal: coming, goalEnd: end}
		t.inputs[p] = in
	}
	if in.goalEnd = min(in.goalEnd, end); done.Offset >= end || mutant.On(mutant.IdleWithABacklog) {
		in.goal, in.goalEnd = coming, 0
	}
	m := mark{heldBy: p}
	if done.Offset >= in.goalEnd {
		in.reached, in.goal, in.goalEnd = in.goal, coming, end
		m.heldBy = in.reached.heldBy
	} else if coming.Settled() <= in.reached.Settled() { // it waits too
		m.heldBy = coming.heldBy
	}
	m.Bound = in.reached.Or(UpTo(done.Floor))
	return m
}

// isBehind reports whether m has held records back for longer than other, or as long and from a lower key on.
func (m mark) isBehind(other mark) bool {
	if a, b := m.Settled(), other.Settled(); a != b {
		return a < b
	}
	return new(m.Unsettled()).Before(new(other.Unsettled()))
}
