// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// sourcesOf returns the sources that read a topic. Those that take the event time from the value come first.
func sourcesOf(g *plan.Graph, topic string) (sources []*plan.Node) {
	for _, n := range g.Nodes {
		switch {
		case n.Internal || !n.Reads(topic):
		case n.Extracts:
			sources = slices.Insert(sources, 0, n)
		default:
			sources = append(sources, n)
		}
	}
	return sources
}

func sinksOf(g *plan.Graph, topic string) []*plan.Node {
	return slices.DeleteFunc(slices.Clone(g.Nodes), func(n *plan.Node) bool { return n.Kind != plan.Sink || n.Internal || n.Topic != topic })
}

// readTopics returns the sorted topics that the topology reads by name.
func readTopics(g *plan.Graph) (topics []string) {
	for _, n := range g.Nodes {
		if n.Kind == plan.Source && !n.Internal && n.Topic != "" {
			topics = append(topics, n.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// uses follows the records of sources, but not beyond a table that stores them or an operator that gives them other
// times. It returns an operator that depends on their times, if any, and reports whether all sources fill a table.
func uses(g *plan.Graph, sources []*plan.Node) (timed *plan.Node, table bool) {
	seen := map[*plan.Node]bool{}
	var visit func(n *plan.Node) bool
	visit = func(n *plan.Node) (table bool) {
		switch {
		case seen[n]:
			return false
		case n.Kind == plan.Source && (n.Table || n.Global), n.Kind == plan.Operator && n.Delete != nil:
			return true
		case n.UsesWatermark || n.DelayMs > 0 || n.Expires:
			timed = n
			return false
		case n.Untimely:
			return false
		}
		seen[n] = true
		for _, next := range g.Successors(n) {
			table = visit(next) || table
		}
		return table
	}
	table = true
	for _, n := range sources {
		table = visit(n) && table
	}
	return timed, table
}
