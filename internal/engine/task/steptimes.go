// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// timedEvery is how many records there are to one that is timed, on average. Reading the clock at
// every step of every record would cost more than many steps do.
const timedEvery = 512

// StepTimes estimate how long records take in the steps of a plan. Each task times a sample of its
// records; a timed record stands for all records since the one before it.
type StepTimes struct {
	clock func() time.Duration // since any moment
	nodes []*plan.Node
	steps []stepTime // by ID of the node
}

type stepTime struct{ records, ns atomic.Int64 }

// StepTime is how long records have taken in a step, without the steps behind it. Both numbers are
// estimated from a sample of the records.
type StepTime struct {
	Step    string // what it does, its name and its place
	Records int64
	Time    time.Duration // of all Records together
}

// NewStepTimes makes those of all tasks of a plan.
func NewStepTimes(p *plan.Plan, clock func() time.Duration) *StepTimes {
	s := &StepTimes{clock: clock}
	last := -1
	for _, sub := range p.Subs {
		s.nodes = append(s.nodes, sub.Nodes...)
		for _, n := range sub.Nodes {
			last = max(last, n.ID)
		}
	}
	s.steps = make([]stepTime, last+1)
	return s
}

// Steps lists the steps that had timed records. Nodes that are described alike are one step.
func (s *StepTimes) Steps() []StepTime {
	var list []StepTime
	at := map[string]int{}
	for _, n := range s.nodes {
		t := &s.steps[n.ID]
		if t.records.Load() == 0 {
			continue
		}
		step := Describe(n)
		i, ok := at[step]
		if !ok {
			i = len(list)
			at[step] = i
			list = append(list, StepTime{Step: step})
		}
		list[i].Records += t.records.Load()
		list[i].Time += time.Duration(t.ns.Load())
	}
	return list
}

// Of is the time of one node, and how many records it has taken.
func (s *StepTimes) Of(n *plan.Node) StepTime {
	if n.ID >= len(s.steps) { // of a global table, whose records nobody times
		return StepTime{Step: Describe(n)}
	}
	t := &s.steps[n.ID]
	return StepTime{Describe(n), t.records.Load(), time.Duration(t.ns.Load())}
}

// A stopwatch times records of one task.
type stopwatch struct {
	times *StepTimes
	at    *plan.At
	timer func(next int32, begins bool) // pass, bound once
	rand  *rand.Rand

	skip    int   // records until the one to be timed
	last    int64 // when one was timed, in ms of the time of day
	counted int64 // the task's records up to that one

	weight int64         // how many records the timed one stands for
	since  time.Duration // when the running node began or resumed
	look   time.Duration // shortest time that reading the clock has taken
}

func newStopwatch(times *StepTimes, at *plan.At) *stopwatch {
	w := &stopwatch{times: times, at: at, look: math.MaxInt64, rand: rand.New(rand.NewPCG(1, 1))}
	w.timer = w.pass
	return w
}

// choose returns which of the next n records is to be timed, n or more if none is: one of
// timedEvery, or one a second if fewer come. The place is random, because the first records of a
// batch meet cold caches, and joined inputs may take turns.
func (w *stopwatch) choose(n int, now int64) int {
	if now-w.last >= 1000 {
		w.skip = w.rand.IntN(n)
	}
	i := w.skip
	if i >= n {
		w.skip -= n
		return i
	}
	w.last, w.skip = now, w.rand.IntN(2*timedEvery)
	return i
}

// start begins with a record that its source takes next. records is how many the task has processed.
func (w *stopwatch) start(source int32, records int64) {
	w.weight, w.counted = records+1-w.counted, records+1
	w.times.steps[source].records.Add(w.weight)
	w.at.Node = source
	began := w.times.clock()
	w.since = w.times.clock()
	w.look = min(w.look, w.since-began)
	w.at.Timer = w.timer
}

// resume goes on with a timed record that has waited in a line.
func (w *stopwatch) resume(node int32, weight int64) {
	w.weight, w.at.Node, w.since, w.at.Timer = weight, node, w.times.clock(), w.timer
}

// pass gives the time since the last call to the node that ran. No node sends records to itself: one
// that begins twice in a row is a source, with the record that start has counted.
func (w *stopwatch) pass(next int32, begins bool) {
	now := w.times.clock()
	w.times.steps[w.at.Node].ns.Add(w.weight * int64(max(0, now-w.since-w.look)))
	if begins && next != w.at.Node {
		w.times.steps[next].records.Add(w.weight)
	}
	w.since = now
}

func (w *stopwatch) stop() {
	w.pass(w.at.Node, false)
	w.at.Timer = nil
}

// drainTimed is drain that times one of the records if it is its turn. Of a source whose time comes from
// the decoded record, beside other inputs, the decoding is not timed: it comes before the record's turn.
func (t *Task) drainTimed(in *input, n int) error {
	i := in.done + t.watch.choose(n-in.done, t.now)
	if i >= n {
		return t.drain(in, n)
	}
	if err := t.drain(in, i); err != nil {
		return err
	}
	t.watch.start(int32(in.sources[0].node.ID), t.records)
	err := t.drain(in, i+1)
	t.watch.stop()
	if err != nil || i+1 == n {
		return err
	}
	return t.drain(in, n)
}
