// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// The test driver advances event time for a whole application, one operator at a time, upstream first. Each operator
// then receives all earlier results before its own time moves. This requires that Config.ChunkRows is 0. A run to an
// end finishes the operators in the same way, but in chunks.

// advance implements [Task.Advance].
func (ck *operatorClocks) advance(n *plan.Node, to int64) error {
	if n.Kind != plan.Source && len(ck.puncts.listOf(n)) == 0 && !slices.ContainsFunc(ck.timed, func(h timed) bool { return h.node == n }) {
		return nil
	}
	stream := ck.streams.of(n)
	ck.scope.leaveRecord()
	stream.now = max(stream.now, to)
	ck.order.setInstant(plan.Instant{Time: plan.NoTime, Stage: ck.sub.StageAt(n)})
	return ck.caller.runInOrder(n, func() error {
		if err := ck.runTimedOf(n, to); err != nil {
			return err
		}
		for _, x := range ck.puncts.listOf(n) {
			if x.due > to || x.cancelled {
				continue
			}
			if err := ck.puncts.fire(ck.puncts.heapOf(n), x, to); err != nil {
				return err
			}
		}
		return nil
	})
}

// finish implements [Task.Finish]. It may leave the task unfinished, and must then be called again after the chunks.
func (ck *operatorClocks) finish(n *plan.Node) error {
	ck.scope.leaveRecord()
	ck.order.setInstant(plan.Instant{Time: plan.NoTime, Stage: ck.sub.StageAt(n)})
	for _, h := range ck.atFinish {
		if h.node != n {
			continue
		}
		if err := ck.chunks.runStoppable(n, h.run); err != nil || ck.chunks.pending {
			return err
		}
	}
	if n.OwnState { // without chunks, because a second call would repeat the punctuations
		return ck.caller.runInOrder(n, func() error { return ck.puncts.finish(n) })
	}
	return ck.chunks.runStoppable(n, func() error {
		if n.DelayMs > 0 {
			return ck.runTimedOf(n, plan.LastTime)
		}
		return ck.puncts.finish(n)
	})
}

// finish runs each punctuation of an operator once more, at its due time. A simulated wall clock fires none.
func (pu *punctuator) finish(n *plan.Node) error {
	if now := pu.streams.running.now; n.OwnState && now != plan.NoTime {
		if err := pu.runOnce(pu.listOf(n), now); err != nil {
			return err
		}
	}
	if pu.wall.simulated {
		return nil
	}
	return pu.runOnce(pu.byWall.of(n), pu.wall.now)
}

func (pu *punctuator) runOnce(list []*punctuation, now int64) error {
	for _, x := range list {
		if x.cancelled {
			continue
		}
		if err := pu.caller.run(x.node, func() error { return x.run(max(x.due, now)) }); err != nil {
			return err
		}
	}
	return nil
}

func (ck *operatorClocks) runTimedOf(n *plan.Node, to int64) error {
	for _, h := range ck.timed {
		if h.node != n || ck.chunks.pending {
			continue
		}
		if err := h.run(to); err != nil {
			return err
		}
	}
	return nil
}
