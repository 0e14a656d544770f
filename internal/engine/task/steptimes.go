// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// timedEvery is the mean sampling interval, in records. Reading the clock at every operator for every record would cost
// more than many operators do.
const timedEvery = 512

// StepTimes estimates how long records take in each operator of a plan. Each task times a sample of its records, and
// weights a timed record by the number of records since the previous sample.
type StepTimes struct {
	clock func() time.Duration // monotonic, with any origin
	nodes []*plan.Node
	steps []stepTime // by ID of the node
}

type stepTime struct{ records, ns atomic.Int64 }

// StepTime is the time that records have spent in an operator, excluding downstream operators. Both numbers are
// estimated from a sample of the records.
type StepTime struct {
	Step    string // the operator: its kind, its name and its source location
	Records int64
	Time    time.Duration // total for all Records
}

// NewStepTimes returns the StepTimes that all tasks of a plan share.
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

// Steps lists the operators that had timed records. Nodes with the same description are summed.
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

// Of returns the time and the record count of one node.
func (s *StepTimes) Of(n *plan.Node) StepTime {
	if n.ID >= len(s.steps) { // a node of a global table, whose records are not timed
		return StepTime{Step: Describe(n)}
	}
	t := &s.steps[n.ID]
	return StepTime{Describe(n), t.records.Load(), time.Duration(t.ns.Load())}
}

// A stopwatch measures how long a sample of the records of one task takes in each operator.
type stopwatch struct {
	times *StepTimes
	at    *plan.At
	timer func(next int32, begins bool) // the method value of pass, allocated once
	rand  *rand.Rand

	skip    int   // records until the one to be timed
	last    int64 // wall-clock time of the last sample, in ms
	counted int64 // the task's record count at the last sample

	weight int64         // how many records the timed one stands for
	since  time.Duration // when the running node began or resumed
	look   time.Duration // shortest time that reading the clock has taken
}

func newStopwatch(times *StepTimes, at *plan.At) *stopwatch {
	w := &stopwatch{times: times, at: at, look: math.MaxInt64, rand: rand.New(rand.NewPCG(1, 1))}
	w.timer = w.pass
	return w
}

// choose returns the index of the record to time among the next n, or n or more if there is none. It samples one record
// in timedEvery, and at least one per second. The index is random, because the first records of a batch meet cold
// caches, and joined inputs may alternate.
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

// start begins timing the next record of a source. records is the number of records that the task has processed.
func (w *stopwatch) start(source int32, records int64) {
	w.weight, w.counted = records+1-w.counted, records+1
	w.times.steps[source].records.Add(w.weight)
	w.at.Node = source
	began := w.times.clock()
	w.since = w.times.clock()
	w.look = min(w.look, w.since-began)
	w.at.Timer = w.timer
}

// resume continues timing a record that has waited in an ordering queue.
func (w *stopwatch) resume(node int32, weight int64) {
	w.weight, w.at.Node, w.since, w.at.Timer = weight, node, w.times.clock(), w.timer
}

// pass is called when control passes to another node. It charges the time since the previous call to the node that was
// running. If the new node begins a record, pass counts it, unless the method start has done so for a source.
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

// drainTimed is like drain, but times one of the records if a sample is due. If a task has several inputs and a source
// extracts the time from the decoded record, decoding is not timed, because it happens earlier, in the merge.
func (rp *recordPath) drainTimed(in *input, n int) error {
	i := in.done + rp.watch.choose(n-in.done, rp.wall.now)
	if i >= n {
		return rp.drain(in, n)
	}
	if err := rp.drain(in, i); err != nil {
		return err
	}
	rp.watch.start(int32(in.sources[0].node.ID), rp.count)
	err := rp.drain(in, i+1)
	rp.watch.stop()
	if err != nil || i+1 == n {
		return err
	}
	return rp.drain(in, n)
}
