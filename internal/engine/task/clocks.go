// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// attachClocks makes an input advance the clocks and timers of the operators downstream of its sources.
func (t *Task) attachClocks(in *input) {
	in.clocks, in.later = nil, nil
	in.timers = slices.DeleteFunc(slices.Clone(t.merge.timers), func(x *timer) bool { return x.stage != in.stage || !in.feeds(x.node) })
	in.awaitsCalls = slices.ContainsFunc(in.stage.timers, func(x *timer) bool { return t.mayOvertake(in, x) })
	for _, c := range t.clocks {
		if in.feeds(c.Node) && in.stage.number == t.cfg.Sub.StageAt(c.Node) {
			if c.LagMs == 0 && !c.Follows || c.Provisional && t.retiming.retimed(in.stage.number, t.level(c.Node)) {
				c.Now = max(c.Now, in.time)
			}
			if t.level(c.Node) > 0 {
				in.later = append(in.later, c)
			} else {
				in.clocks = append(in.clocks, c)
			}
		}
	}
}

// feeds reports whether the records of an input reach a node.
func (in *input) feeds(n *plan.Node) bool { return slices.ContainsFunc(n.Upstream(), in.hasSource) }

func (in *input) hasSource(n *plan.Node) bool {
	return slices.ContainsFunc(in.sources, func(s source) bool { return s.node == n })
}

// runClock runs the due work of a clock after a record of the input that advances the clock.
func (t *Task) runClock(c *plan.Clock, in *input, r *plan.Raw) error {
	return t.afterRecord(in, r, func() error {
		return t.run(c.Node, func() error { return c.Run(c.Now) })
	})
}
