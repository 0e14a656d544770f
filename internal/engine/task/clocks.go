// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// listen has an input move the clocks and timers of the steps behind its sources.
func (t *Task) listen(in *input) {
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

// feeds reports whether the records of an input come to a node.
func (in *input) feeds(n *plan.Node) bool { return slices.ContainsFunc(n.Upstream(), in.hasSource) }

func (in *input) hasSource(n *plan.Node) bool {
	return slices.ContainsFunc(in.sources, func(s source) bool { return s.node == n })
}

// ring runs what is due by a clock, after a record of the input that moves it.
func (t *Task) ring(c *plan.Clock, in *input, r *plan.Raw) error {
	return t.afterRecord(in, r, func() error {
		return t.run(c.Node, func() error { return c.Run(c.Now) })
	})
}
