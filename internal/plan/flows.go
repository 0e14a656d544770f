// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"slices"
)

// flows follows records across tasks, through the topics that the application both writes and reads.
type flows struct {
	writers  map[string][]*Node // by topic
	readers  map[string][]*Node // by topic or pattern
	passing  map[string]bool    // output topics that connect sub-topologies like repartition topics: see passesOn
	lookedUp map[*Node]bool     // nodes that emit the changes of the table in a stream-table join
}

func newFlows(nodes []*Node) flows {
	f := flows{writers: sinksByTopic(nodes), readers: map[string][]*Node{}, lookedUp: map[*Node]bool{}}
	for _, n := range nodes {
		if n.Lookup != nil {
			f.lookedUp[n.Lookup.Table] = true
		}
		if n.Kind == Source {
			f.readers[n.origin()] = append(f.readers[n.origin()], n)
		}
	}
	return f
}

// passesOn reports whether the topic of a source or a sink is a repartition topic, or an output topic that serves as
// one.
func (f flows) passesOn(n *Node) bool { return n.Internal || f.passing[n.Topic] }

// findPassing finds the output topics that the application reads back, except those that are part of a cycle.
func (f *flows) findPassing(nodes []*Node) {
	f.passing = map[string]bool{}
	for topic, sinks := range f.writers {
		if readers := f.readers[topic]; len(readers) > 0 && !readers[0].Global && !readers[0].Internal {
			f.passing[topic] = !slices.ContainsFunc(f.affected(readers, nodes), func(n *Node) bool { return slices.Contains(sinks, n) })
		}
	}
}

// affected returns the given nodes, and those whose results may depend on them through records, topics or stores.
func (f flows) affected(nodes, all []*Node) []*Node {
	found := slices.Clone(nodes)
	for i := 0; i < len(found); i++ {
		n := found[i]
		if found = union(found, n.Children); n.Kind == Sink {
			found = union(found, f.readers[n.Topic])
		}
		found = union(found, slices.DeleteFunc(slices.Clone(all), func(m *Node) bool { return m.LooksUp != n && !n.writesWith(m) }))
	}
	return found
}

// feeds reports whether a chain of topics leads from one sub-topology to another, or both are the same. The function
// root maps each node to a node that represents its sub-topology, and the arguments from and to are such nodes.
func (f flows) feeds(from, to *Node, nodes []*Node, root func(*Node) *Node) bool {
	reached := []*Node{from}
	for i := 0; i < len(reached); i++ {
		for _, sink := range nodes {
			if sink.Kind != Sink || root(sink) != reached[i] {
				continue
			}
			for _, source := range f.readers[sink.Topic] {
				if !slices.Contains(reached, root(source)) {
					reached = append(reached, root(source))
				}
			}
		}
	}
	return slices.Contains(reached, to)
}

// before returns the nodes that pass records to n.
func (f flows) before(n *Node) []*Node {
	if n.Kind == Source {
		return f.writers[n.Topic]
	}
	return n.Parents
}

// ordered returns the given nodes and all nodes upstream of them, in topological order. It searches upstream, and
// breaks a cycle by ignoring the edge that would take it back to a visited node.
func (f flows) ordered(ends ...*Node) (order []*Node) {
	seen := map[*Node]bool{}
	var visit func(nodes []*Node)
	visit = func(nodes []*Node) {
		for _, n := range nodes {
			if !seen[n] {
				seen[n] = true
				visit(f.before(n))
				order = append(order, n)
			}
		}
	}
	visit(ends)
	return order
}

// sources returns the sources whose records reach n, including those of repartition topics.
func (f flows) sources(n *Node) []*Node {
	return slices.DeleteFunc(f.ordered(n), func(n *Node) bool { return n.Kind != Source })
}

// A Lag is how far event time at a node trails the event time of the application's inputs.
type Lag struct {
	Node *Node
	Ms   int64 // the largest sum of DelayMs on a path to the node
}

// Lags returns the lag of each node, upstream nodes first.
func (p *Plan) Lags() []Lag {
	nodes := p.nodes()
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Compare(b.ID, a.ID) }) // enter a cycle at its downstream end
	f, after := newFlows(nodes), map[*Node]int64{}
	lags := make([]Lag, 0, len(nodes))
	for _, n := range f.ordered(nodes...) {
		lag := Lag{Node: n}
		for _, up := range f.before(n) {
			lag.Ms = max(lag.Ms, after[up])
		}
		lags, after[n] = append(lags, lag), lag.Ms+n.DelayMs
	}
	return lags
}
