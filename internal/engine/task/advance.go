// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// An owner that advances event time for a whole application does so one operator at a time, upstream first. Each
// operator then receives all earlier results before its own time moves. The task must not emit in chunks.

// Advance moves the event time of one operator without a record, and runs the operator's timers and punctuations that
// become due. Stream time moves too if the operator is a source, or has a timer or a punctuation.
func (t *Task) Advance(n *plan.Node, to int64) error {
	if n.Kind != plan.Source && len(t.punctuationsOf(n)) == 0 && !slices.ContainsFunc(t.timed, func(h timed) bool { return h.node == n }) {
		return nil
	}
	stream := t.streamOf(n)
	t.current, stream.now = plan.Current{Partition: t.id.Partition}, max(stream.now, to)
	t.setInstant(plan.Instant{Time: plan.NoTime, Stage: t.cfg.Sub.StageAt(n)})
	return t.runInOrder(n, func() error {
		if err := t.runTimedOf(n, to); err != nil {
			return err
		}
		for _, x := range t.punctuationsOf(n) {
			if x.due > to || x.cancelled {
				continue
			}
			if err := t.fire(t.punctuationsFor(n), x, to); err != nil {
				return err
			}
		}
		return nil
	})
}

// Finish makes one operator emit all results that wait for event time. Each stream-time punctuation that user code has
// scheduled runs once more, at its due time. Stream time does not move, so no row expires.
func (t *Task) Finish(n *plan.Node) error {
	t.current = plan.Current{Partition: t.id.Partition}
	t.setInstant(plan.Instant{Time: plan.NoTime, Stage: t.cfg.Sub.StageAt(n)})
	return t.runInOrder(n, func() error {
		if n.DelayMs > 0 {
			return t.runTimedOf(n, plan.LastTime)
		}
		for _, x := range t.punctuationsOf(n) {
			if !n.OwnState || t.stream.now == plan.NoTime || x.cancelled {
				continue
			}
			if err := t.fire(t.punctuationsFor(n), x, max(x.due, t.stream.now)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t *Task) runTimedOf(n *plan.Node, to int64) error {
	for _, h := range t.timed {
		if h.node != n {
			continue
		}
		if err := h.run(to); err != nil {
			return err
		}
	}
	return nil
}

// punctuationsOf returns the stream-time punctuations of an operator, earliest first.
func (t *Task) punctuationsOf(n *plan.Node) []*punctuation {
	list := slices.DeleteFunc(slices.Clone(t.punctuationsFor(n).list), func(x *punctuation) bool { return x.node != n })
	slices.SortFunc(list, (*punctuation).compare)
	return list
}
