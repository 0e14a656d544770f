// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"slices"
)

// flows follows records across tasks, through the topics that the application both writes and reads.
type flows struct {
	writers  map[string][]*Node // by topic
	readers  map[string][]*Node // by origin
	lookedUp map[*Node]bool     // those that send the changes of a table that a stream is joined with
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

// before returns the nodes that pass records to n.
func (f flows) before(n *Node) []*Node {
	if n.Kind == Source {
		return f.writers[n.Topic]
	}
	return n.Parents
}

// ordered returns the given nodes and all whose records reach them, each after those that pass records to it. A cycle is
// cut where it returns to the node by which it was entered.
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

// A Lag is how far event time at a node is behind that of the application's inputs.
type Lag struct {
	Node *Node
	Ms   int64 // the largest sum of DelayMs on a path to the node
}

// Lags returns the lag of each node, upstream nodes first.
func (p *Plan) Lags() []Lag {
	nodes := p.nodes()
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Compare(b.ID, a.ID) }) // enter a cycle from its results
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
