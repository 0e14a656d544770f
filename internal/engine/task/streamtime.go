// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A streamClock holds a stream time and the punctuations that follow it. A task has one for each stage whose operators
// use stream time, because a higher stage can run ahead by the whole consumer lag. Each input commits the time of its
// clock.
type streamClock struct {
	stage      int
	now        int64 // stream time of the running level
	puncts     punctuations
	punctuated int64        // the time up to which puncts had run when an unfinished task committed, or NoTime
	levels     []levelClock // for the levels from 1 on
}

// A levelClock is the part of a streamClock for the level after one ordering queue.
type levelClock struct {
	now       int64
	delivered int64 // stream time before the current entry
	puncts    punctuations
}

// planStreamClocks gives each node its clock.
func (t *Task) planStreamClocks() {
	stages := t.cfg.Sub.StreamTimeStages()
	if len(stages) == 0 {
		stages = []int{0}
	}
	for _, stage := range stages {
		t.streams = append(t.streams, &streamClock{stage: stage, now: plan.NoTime, punctuated: plan.NoTime})
	}
	if t.stream = t.streams[0]; len(stages) > 1 {
		t.streamByNode = map[*plan.Node]*streamClock{}
		for _, n := range t.cfg.Sub.Nodes {
			t.streamByNode[n] = t.streamAt(t.cfg.Sub.StageAt(n))
		}
	}
}

// streamAt returns the clock of a stage. A stage without a clock uses the next higher stage's clock, or else the
// highest.
func (t *Task) streamAt(stage int) *streamClock {
	if i := slices.IndexFunc(t.streams, func(c *streamClock) bool { return c.stage >= stage }); i >= 0 {
		return t.streams[i]
	}
	return t.streams[len(t.streams)-1]
}

func (t *Task) streamOf(n *plan.Node) *streamClock {
	if t.streamByNode == nil {
		return t.stream
	}
	return t.streamByNode[n]
}

// StreamTime is the highest time of the records that the task has seen, or NoTime.
func (t *Task) StreamTime() int64 {
	at := plan.NoTime
	for _, c := range t.streams {
		at = max(at, c.now)
	}
	return at
}

// punctuationsFor returns the punctuations of the stream time that an operator sees.
func (t *Task) punctuationsFor(n *plan.Node) *punctuations {
	if level := t.level(n); level > 0 {
		return &t.streamOf(n).levels[level-1].puncts
	}
	return &t.streamOf(n).puncts
}

// punctuateStreams runs the due stream-time punctuations of level 0.
func (t *Task) punctuateStreams() error {
	for _, c := range t.streams {
		if err := t.punctuate(&c.puncts, c.now); err != nil {
			return err
		}
	}
	return nil
}
