// SPDX-License-Identifier: Apache-2.0

package order

import (
	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// This file works out how far a task that sorts a repartition topic by event time may proceed. The tasks that write the
// topic are its writers, and the partitions that they read are its inputs. A timer is an operator that emits results
// when event time passes, such as a window that closes. The seen time of a record is when this instance first knew that
// the record was on the broker: see [Bound].

// Linger is how long, in ms, a record waits for older records that producers have yet to send to other partitions.
const Linger = 100

// A Hop is an ordered repartition topic, with the partitions whose records reach it.
type Hop struct {
	Topic   string
	Writers int32
	Inputs  []assign.Partition
	Timers  []*plan.Node // see [plan.Hop]
}

// A Commit is the committed progress of an input. All results of the records before Offset are in the repartition
// topics.
type Commit struct {
	Offset int64
	Floor  Key // the results of the input's later records have no lower key
	// Reached is the highest event time of a source partition, NoTime if it has none.
	Reached int64
	// Due holds, for each timer of the task, the time at which it may emit its next results.
	Due map[*plan.Node]int64
	// Finishing is set while a run finishes. The task's further results have no lower key, although the input is idle.
	Finishing *Key
}

// A Round is one snapshot of the cluster. The commits are read before the end offsets, so the end offsets cover all
// results of the committed records.
type Round struct {
	Commits map[assign.Partition]Commit // of all inputs
	At      int64                       // a seen time before the end offsets were read
	Ends    map[assign.Partition]int64  // high watermarks of all inputs and ordered topics
	Latest  int64                       // the highest plausible event time; a later one comes from a wrong clock
	Reaches map[*plan.Node]Reach        // of all timers
}

// A Reach says how far event time has advanced in the source partitions that feed an operator.
type Reach struct {
	Time    int64 // the highest event time of any partition, or NoTime
	Seen    int64 // the seen time at which Time was known: see [Bound]
	Settled int64 // Time accounts for all records that were on the broker by this seen time
}

// A Watermark says which records of a repartition topic may be processed once the topic has been read up to the end
// offsets of a Round. No record that arrives later sorts before them.
type Watermark struct {
	Bound   Bound
	Writers int32
	HeldBy  assign.Partition // the source partition that is furthest behind
}

// A Tracker derives watermarks from successive Rounds. The zero value is ready to use.
type Tracker struct {
	inputs map[assign.Partition]*input
}

// A mark is a bound with the source partition that limits it.
type mark struct {
	Bound
	heldBy assign.Partition
}

// An input tracks the bound of one input partition. A bound on the records that will arrive in the partition holds for
// their results only once the writer has committed the records that are already there. So the bound first waits in the
// field goal, and moves to the field reached when the committed offset gets to goalEnd.
type input struct {
	reached mark
	goal    mark
	goalEnd int64
}

// Observe returns the watermarks of a round, by topic. Each element of hops must come after the topics that feed it.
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
			if k := r.Commits[p].Finishing; k != nil {
				m.Bound = m.And(UpTo(*k))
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

// boundOfTimer returns the bound that the pending results of timer n impose, in the task that reads p. Results that are
// not due yet hold nothing back, like an input that is read to its end.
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

// Reach returns the progress of source partitions in a round.
func (t *Tracker) Reach(sources []assign.Partition, r *Round) Reach {
	reach := Reach{Time: plan.NoTime, Seen: r.At, Settled: r.At - Linger}
	for _, p := range sources {
		if at := r.Commits[p].Reached; at <= r.Latest {
			reach.Time, reach.Settled = max(reach.Time, at), min(reach.Settled, t.Settled(p, r))
		}
	}
	return reach
}

// Settled returns a seen time for a source partition. The partition does not hold back records that were seen by that
// time, whatever their keys.
func (t *Tracker) Settled(source assign.Partition, r *Round) int64 {
	return t.advance(source, mark{SeenBy(r.At - Linger), source}, r).Settled()
}

// advance updates the input p from a Round, and returns the bound that its future results impose. The argument coming
// is the bound on the records that will still arrive in p.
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
	} else if coming.Settled() <= in.reached.Settled() { // the upstream topic is stuck too
		m.heldBy = coming.heldBy
	}
	m.Bound = in.reached.Or(UpTo(done.Floor))
	return m
}

// isBehind reports whether m has held records back for longer than the other mark. In a tie, the mark with the lower
// key is behind.
func (m mark) isBehind(other mark) bool {
	if a, b := m.Settled(), other.Settled(); a != b {
		return a < b
	}
	return new(m.Unsettled()).Before(new(other.Unsettled()))
}
