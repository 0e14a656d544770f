// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"math"
	"slices"
)

// This file determines what waits for the commits of a task, apart from the consumers of its output topics.

// HasSideEffects reports whether an operator of s acts on the outside world.
func (s *Sub) HasSideEffects() bool {
	return slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.SideEffects || n.Calls != nil })
}

// IsAwaited reports whether any watermark depends on the commits of s.
func (s *Sub) IsAwaited() bool { return len(s.order.awaiting[s]) > 0 }

// AwaitedAt returns an event time. Once a task of s reaches that time, a downstream result waits for the task's next
// commit. The argument committed is the event time of the task's last commit. AwaitedAt returns math.MaxInt64 if no
// result ever waits, and NoTime if a result may wait for any commit.
func (s *Sub) AwaitedAt(committed int64) int64 {
	at := int64(math.MaxInt64)
	for _, n := range s.order.awaiting[s] {
		rule := s.TimeRule(n)
		if !n.waitsForClose() || !rule.Follows || rule.Provisional || rule.LagMs > 0 || s.ReadsHops() || committed < 0 {
			return NoTime
		}
		at = min(at, n.NextClose(committed))
	}
	return at
}

// waitsForClose reports whether the records of n have no visible effect until a window closes. Either n holds its
// results back until then, or its only child does.
func (n *Node) waitsForClose() bool {
	if n.NextClose == nil {
		return false
	}
	return n.DelayMs > 0 || len(n.Children) == 1 && n.Children[0] == n.ClosedBy && n.ClosedBy.waitsForClose()
}

// findAwaiting finds the operators that wait for the commits of each sub-topology. An operator waits if it reads an
// ordered repartition topic that the sub-topology writes, or if [TimeRule.Origins] lists a source of the sub-topology.
func (o *ordering) findAwaiting(p *Plan, f flows, subs map[*Node]*Sub) {
	o.awaiting = map[*Sub][]*Node{}
	for _, h := range p.Hops {
		for _, w := range h.Writers {
			for _, reader := range f.readers[h.Topic] {
				waiting := reader.Children
				if len(waiting) == 0 || len(subs[reader].Sources) > 1 { // the task's other inputs wait too
					waiting = []*Node{reader}
				}
				o.awaiting[w.Sub] = union(o.awaiting[w.Sub], waiting)
			}
		}
	}
	for n, rule := range o.rules {
		for _, origin := range rule.Origins {
			o.awaiting[subs[origin]] = union(o.awaiting[subs[origin]], []*Node{n})
		}
	}
}
