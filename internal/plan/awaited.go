// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"math"
	"slices"
)

// This file determines who notices when a task commits, apart from the consumers of its results.

// HasSideEffects reports whether an operator of s acts on the outside world.
func (s *Sub) HasSideEffects() bool {
	return slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.SideEffects || n.Calls != nil })
}

// IsAwaited reports whether any watermark depends on the commits of s.
func (s *Sub) IsAwaited() bool { return len(s.order.awaiting[s]) > 0 }

// AwaitedAt returns the event time from which a downstream result waits for the next commit of a task of s. committed is
// the event time of the task's last commit. AwaitedAt returns math.MaxInt64 if no result ever waits, and NoTime if a
// result may wait for any commit.
func (s *Sub) AwaitedAt(committed int64) int64 {
	at := int64(math.MaxInt64)
	for _, n := range s.order.awaiting[s] {
		rule := s.TimeRule(n)
		if n.NextClose == nil || !rule.Follows || rule.Provisional || rule.LagMs > 0 || s.ReadsHops() || committed < 0 {
			return NoTime
		}
		at = min(at, n.NextClose(committed))
	}
	return at
}

// findAwaiting finds, for each sub-topology, the operators that wait for its commits. These are the operators that
// follow its ordered repartition topics, and those whose watermark its sources advance from other tasks.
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
