// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// streamClocks holds the stream time of a task: the highest timestamp of the records that it has processed.
//
// Most tasks have one stream time. A task with several stages (see [stage]) has one for each stage that uses it,
// because a higher stage can run ahead by the whole consumer lag.
type streamClocks struct {
	all     []*streamClock              // the lowest stage first
	byNode  map[*plan.Node]*streamClock // nil: there is only one
	running *streamClock                // for the current record or call
}

// A streamClock holds one stream time and the punctuations that follow it. Each input commits the time of its clock.
type streamClock struct {
	stage      int
	now        int64 // the stream time, as the level that is running sees it (see [orderingQueues])
	puncts     punctuations
	punctuated int64        // how far punctuations had run at a commit between chunks (see [chunker]), or NoTime
	levels     []levelClock // for the levels from 1 on
}

// A levelClock is the part of a streamClock for the operators after one of the [orderingQueues].
type levelClock struct {
	now       int64
	delivered int64 // stream time before the current entry
	puncts    punctuations
}

// init gives each node its clock.
func (sc *streamClocks) init(sub *plan.Sub) {
	stages := sub.StreamTimeStages()
	if len(stages) == 0 {
		stages = []int{0}
	}
	for _, stage := range stages {
		sc.all = append(sc.all, &streamClock{stage: stage, now: plan.NoTime, punctuated: plan.NoTime})
	}
	if sc.running = sc.all[0]; len(stages) > 1 {
		sc.byNode = map[*plan.Node]*streamClock{}
		for _, n := range sub.Nodes {
			sc.byNode[n] = sc.at(sub.StageAt(n))
		}
	}
}

// at returns the clock of a stage. A stage without a clock uses the next higher stage's clock, or else the
// highest.
func (sc *streamClocks) at(stage int) *streamClock {
	if i := slices.IndexFunc(sc.all, func(c *streamClock) bool { return c.stage >= stage }); i >= 0 {
		return sc.all[i]
	}
	return sc.all[len(sc.all)-1]
}

// of returns the clock of a node.
func (sc *streamClocks) of(n *plan.Node) *streamClock {
	if sc.byNode == nil {
		return sc.running
	}
	return sc.byNode[n]
}

// StreamTime is the highest time of the records that the task has seen, or NoTime.
func (t *Task) StreamTime() int64 { return t.streams.highest() }

func (sc *streamClocks) highest() int64 {
	at := plan.NoTime
	for _, c := range sc.all {
		at = max(at, c.now)
	}
	return at
}

// addLevels gives each clock n further levels, which start at the clock's present time.
func (sc *streamClocks) addLevels(n int) {
	for _, c := range sc.all {
		c.levels = slices.Repeat([]levelClock{{now: c.now, delivered: c.now}}, n)
	}
}
