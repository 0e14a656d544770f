// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// sweepEvery is the least time, in ms, between the starts of two passes of a sweep.
const sweepEvery = 1000

// A sweep drops old versions of a table's rows once the stage that reads the table has passed the order keys at which
// they were replaced.
type sweep struct {
	node  *plan.Node
	stage *stage
	run   func(turn *order.Key) (ended bool, err error)

	highest order.Key // the highest order key noted since the last pass began
	notYet  int64     // wall-clock time before which no pass begins

	// If pending is set, a pass is in progress for the rows up to the order key goal, whose seen time is seen.
	pending bool
	goal    order.Key
	seen    int64
}

func (e env) AppendTurn(dst []byte) []byte {
	if !e.t.ordered {
		return dst
	}
	return e.t.noteSweepKey().AppendSorted(dst)
}

// noteSweepKey returns the order key of the current record, and notes that rows may be retained under that key.
func (t *Task) noteSweepKey() *order.Key {
	key := t.causeKey()
	for _, s := range t.merge.sweeps {
		s.highest = order.Higher(s.highest, *key)
	}
	return key
}

func (e env) AfterTurns(n *plan.Node, run func([]byte) (bool, error)) {
	if e.t.ordered {
		e.t.addSweep(n, func(turn *order.Key) (bool, error) { return run(turn.AppendSorted(nil)) })
	}
}

func (t *Task) addSweep(reader *plan.Node, run func(*order.Key) (bool, error)) {
	t.merge.sweeps = append(t.merge.sweeps, &sweep{node: reader, stage: t.merge.stageOf(t.cfg.Sub.StageAt(reader)), run: run, highest: t.cause.key})
}

func (s *sweep) hasRows() bool { return s.pending || s.highest != order.MinKey }

// runSweeps runs the next part of each pass that is due. The inputs must have been peeked at.
func (t *Task) runSweeps() error {
	for _, s := range t.merge.sweeps {
		if !s.pending && s.hasRows() && t.now >= s.notYet {
			s.pending, s.goal, s.seen = true, s.highest, t.merge.latest
			s.highest, s.notYet = order.MinKey, t.now+sweepEvery
		}
		if !s.pending || t.Busy() || !t.hasPassed(s.stage, s.goal, s.seen) {
			continue
		}
		t.current, t.merge.moved = plan.Current{Partition: t.id.Partition}, true
		err := t.run(s.node, func() error {
			ended, err := s.run(&s.goal)
			s.pending = !ended
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
