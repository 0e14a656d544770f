// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// The reach of a result is how long before its timestamp the input records that it depends on may lie. It decides which
// results are whole if the start of the input is missing. See docs/internals/decisions/reprocessing.md.

// reach returns the reach that an operator adds.
func (n *Node) reach() (ms int64) {
	for _, st := range n.Stores {
		ms = max(ms, st.ReachMs)
	}
	return ms
}

// sums returns, for the given nodes and all nodes upstream, the largest sum of ms on a path that ends with the node.
func (f flows) sums(ms func(*Node) int64, ends ...*Node) map[*Node]int64 {
	sums := map[*Node]int64{}
	for _, n := range f.ordered(ends...) {
		var before int64
		for _, up := range f.before(n) {
			before = max(before, sums[up])
		}
		sums[n] = min(before+ms(n), LastTime)
	}
	return sums
}

// Reach returns the reach of the results of n, in ms. It ignores stores without a [Store.ReachMs].
func (s *Sub) Reach(n *Node) int64 { return s.order.flows.sums((*Node).reach, n)[n] }

// OpenFor returns how far a record may trail event time and still cause a result of n at once, in ms. Windows that emit
// when they close do not count.
func (s *Sub) OpenFor(n *Node) int64 {
	return s.order.flows.sums(func(up *Node) int64 {
		if len(up.Stores) > 0 && up.Stores[0].Rows.Sent != "" {
			return 0
		}
		return up.reach()
	}, n)[n]
}

// LongestReach returns how long before the event time at which a result is sent its input records may lie, in ms. It
// ignores stores without a [Store.ReachMs].
func (p *Plan) LongestReach() (ms int64) {
	nodes := p.nodes()
	for _, sum := range newFlows(nodes).sums(func(n *Node) int64 { return n.reach() + n.DelayMs }, nodes...) {
		ms = max(ms, sum)
	}
	return ms
}

// AfterWindows reports whether the records of n come from windows, or from an operator that holds results back.
func (s *Sub) AfterWindows(n *Node) bool {
	return slices.ContainsFunc(s.order.flows.ordered(n), (*Node).HasWatermark)
}

// ReadsBack reports whether the application both writes and reads a topic.
func (s *Sub) ReadsBack(topic string) bool {
	return len(s.order.flows.writers[topic]) > 0 && len(s.order.flows.readers[topic]) > 0
}

// Origins returns the sources whose records reach s, directly or through topics, and that the application does not
// write itself.
func (s *Sub) Origins() []*Node {
	return slices.DeleteFunc(s.order.flows.ordered(s.Sources...), func(n *Node) bool { return n.Kind != Source || s.ReadsBack(n.Topic) })
}

// Remembers returns the names of stores whose rows may depend on arbitrarily old records of a source. Examples are
// tables, aggregates without windows, count windows, and any store after sessions, whose length has no limit.
func (p *Plan) Remembers(source *Node) (stores []string) {
	nodes := p.nodes()
	f := newFlows(nodes)
	for _, n := range nodes {
		own := slices.IndexFunc(n.Stores, func(st *Store) bool {
			first := slices.IndexFunc(nodes, func(m *Node) bool { return slices.Contains(m.Stores, st) })
			ownLogic := st.Rows.OwnKeys || st.Rows.Format == TimerRows // the program decides how long rows stay
			return (!st.Drains || ownLogic) && st.Rows.Format != HeldRows && (nodes[first] == n || n.OwnState)
		})
		if own < 0 {
			continue
		}
		upstream := f.ordered(f.before(n)...)
		if slices.Contains(upstream, source) && (n.reach() == 0 || slices.ContainsFunc(upstream, func(up *Node) bool { return up.Sessions })) {
			stores = append(stores, n.Stores[own].Name)
		}
	}
	return stores
}
