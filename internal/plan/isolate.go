// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// Isolate prepares a graph for a run on a private copy of its input. The sources read their topics from the start, and
// there are no connectors, whose positions in the outside world belong to the live application. It returns a function
// that undoes this.
func (g *Graph) Isolate() (restore func()) {
	connectors, resets := g.Connectors, map[*Node]Reset{}
	g.Connectors = nil
	for _, n := range g.Nodes {
		resets[n], n.Reset = n.Reset, Reset{}
	}
	return func() {
		g.Connectors = connectors
		for n, reset := range resets {
			n.Reset = reset
		}
	}
}

// OrderUpdates makes aggregations such as Count take their records in event-time order if the program streams their
// updates, so that not only their final rows follow from the input. It returns a function that undoes this.
func (g *Graph) OrderUpdates() (restore func()) {
	var ordered []*Node
	for _, n := range g.Nodes {
		if n.IgnoresOrder && slices.Contains(aggregations, n.Op) && g.streamsUpdates(n, map[*Node]bool{}) {
			n.IgnoresOrder, ordered = false, append(ordered, n)
		}
	}
	return func() {
		for _, n := range ordered {
			n.IgnoresOrder = true
		}
	}
}

// streamsUpdates reports whether the updates of a table reach an operator of a stream.
func (g *Graph) streamsUpdates(n *Node, seen map[*Node]bool) bool {
	if seen[n] {
		return false
	}
	seen[n] = true
	return slices.ContainsFunc(g.Successors(n), func(next *Node) bool {
		return n.Op == TableChanges && !next.Updates || g.streamsUpdates(next, seen)
	})
}
