// SPDX-License-Identifier: Apache-2.0

package order

import (
	"github.com/millrace/millrace/internal/mutant"
	"github.com/millrace/millrace/internal/runtime/assign"
)

// Linger is how long, in ms, a record waits for older ones that producers have yet to send to other partitions.
const Linger = 100

// A Hop is an ordered repartition topic, with the partitions whose records reach it.
type Hop struct {
	Topic   string
	Writers int32 // tasks
	Inputs  []assign.Partition
}

// A Commit is how far an input is processed. All that follows from that is in the repartition topics.
type Commit struct {
	Offset int64
	Floor  Key // no later record of the input causes a lower key
}

// A Round is one look at the cluster. The commits are read first, so the ends lie behind all that they cover.
type Round struct {
	Commits map[assign.Partition]Commit // of all inputs
	At      int64                       // a time before the ends were read
	Ends    map[assign.Partition]int64  // high watermarks of all inputs and hops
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
	if t.inputs == nil {
		t.inputs = map[assign.Partition]*input{}
	}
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
			if all.Bound = all.Bound.And(m.Bound); i == 0 || m.isBehind(lowest) {
				lowest = m
			}
		}
		all.HeldBy = lowest.heldBy
		marks[h.Topic] = all
	}
	return marks
}

// advance returns the bound of the records that an input has yet to cause.
func (t *Tracker) advance(p assign.Partition, coming mark, r *Round) mark {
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
