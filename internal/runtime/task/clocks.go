// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// listen has an input move the clocks of the steps behind its sources.
func (t *Task) listen(in *input) {
	in.clocks, in.later = nil, nil
	for _, c := range t.clocks {
		if slices.ContainsFunc(in.sources, func(s source) bool { return leads(s.node, c.Node) }) {
			c.Now = max(c.Now, in.time)
			if t.level(c.Node) > 0 {
				in.later = append(in.later, c)
			} else {
				in.clocks = append(in.clocks, c)
			}
		}
	}
}

// leads reports whether records go from one node to another.
func leads(from, to *plan.Node) bool { return slices.Contains(to.Upstream(), from) }

// ring runs what is due by a clock, after a record of the input that moves it.
func (t *Task) ring(c *plan.Clock, in *input, r *plan.Raw) error {
	return t.afterRecord(in, r, func() error {
		return t.run(c.Node, func() error { return c.Run(c.Now) })
	})
}
