// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// A Plan is a validated graph, split into sub-topologies.
type Plan struct {
	App  string
	Subs []*Sub // in the order of their first nodes
	// Globals are the sub-topologies that fill global stores. Every instance runs all of them over all partitions, and
	// all tasks read their stores. The source topic of a global store serves as its changelog.
	Globals []*Sub
	Hops    []*Hop              // the ordered repartition topics, upstream ones first
	Schemas *schemabinding.Uses // the serdes that use a schema registry

	encodings []storeformat.Encoding // copied from the graph
}

// A Sub is a sub-topology: the nodes that a record can reach without passing through a topic, and the stores they
// share. A task runs one Sub for one partition.
type Sub struct {
	// Name is the topic of the first source, or is derived from that source's pattern. No other Sub reads that topic,
	// so the name, and the state directory that is named after it, survive changes to the rest of the topology. Numbers
	// would not: adding an operator could give one Sub the directory of another.
	Name    string
	Nodes   []*Node // in the order of definition: parents first
	Sources []*Node // if several read one topic, each gets every record
	Stores  []*Store
	Loose   []*Node // concurrent operators whose results may be emitted out of order

	// Topology is the name of the topology that all Nodes belong to. It is not part of any stored name, so operators
	// keep their state when they move to another topology.
	Topology string

	precedence map[string]Precedence // by topic or pattern, for all sources of the graph
	order      *ordering
}

// Build validates the graph and splits it into sub-topologies.
func (g *Graph) Build() (*Plan, error) {
	if g.topology != "" {
		return nil, fmt.Errorf("%s: topology %q is only a part of the application: run or describe the topology that NewTopology returned", g.site, g.topology)
	}
	g.building.Lock() // several instances may start with one graph, and the first one modifies it
	defer g.building.Unlock()
	for {
		if err := g.Check(); err != nil {
			return nil, err
		}
		if p, f := g.cut(); !g.addDetour(p, f) && !p.keepEarlierRows() {
			return p, nil
		}
	}
}

func (g *Graph) cut() (*Plan, flows) {
	p := &Plan{App: g.App, Schemas: g.Schemas, encodings: g.encodings}
	root, f := g.components(), newFlows(g.Nodes)
	f.findPassing(g.Nodes)
	subs, precedence := map[*Node]*Sub{}, g.precedences(f)
	for _, n := range g.Nodes {
		r := root(n)
		s := subs[r]
		if s == nil {
			s = &Sub{Topology: n.Topology, precedence: precedence}
			subs[r] = s
		}
		if len(s.Nodes) == 0 && n.Global { // the first node is always a source
			p.Globals = append(p.Globals, s)
		} else if len(s.Nodes) == 0 {
			p.Subs = append(p.Subs, s)
		}
		s.add(n)
		if n.Calls != nil && !g.keepsOrder(n) {
			s.Loose = append(s.Loose, n)
		}
	}
	g.placeWindows(p)
	g.findOrder(p, f, root, precedence)
	return p, f
}

func (s *Sub) add(n *Node) {
	s.Nodes = append(s.Nodes, n)
	if n.Kind == Source {
		if s.Name == "" {
			s.Name = n.Topic
			if n.Pattern != nil {
				s.Name = n.Pattern.dirName()
			}
		}
		s.Sources = append(s.Sources, n)
	}
	for _, st := range n.Stores {
		if !slices.Contains(s.Stores, st) {
			s.Stores = append(s.Stores, st)
		}
	}
}

// components returns a function that maps each node to the representative of its sub-topology. Nodes are in the same
// sub-topology if they share an edge, a store or a source topic. A repartition topic does not connect its writer to its
// reader.
func (g *Graph) components() func(*Node) *Node {
	up := map[*Node]*Node{}
	find := func(n *Node) *Node {
		for up[n] != nil {
			n = up[n]
		}
		return n
	}
	join := func(a, b *Node) {
		if a, b = find(a), find(b); a != b {
			if b.ID < a.ID {
				a, b = b, a
			}
			up[b] = a
		}
	}
	owner := map[*Store]*Node{}
	source := map[string]*Node{}
	for _, n := range g.Nodes {
		if n.Kind == Source {
			if first := source[n.origin()]; first != nil {
				join(first, n)
			}
			source[n.origin()] = n
		}
		for _, p := range n.Parents {
			join(p, n)
		}
		for _, s := range n.Stores {
			if first := owner[s]; first != nil {
				join(first, n)
			}
			owner[s] = n
		}
	}
	return find
}

// Internal describes an internal topic of the application: a changelog or a repartition topic.
type Internal struct {
	Name      string   `json:"name"`
	Changelog bool     `json:"changelog,omitempty"` // false: a repartition topic
	Sources   []string `json:"sources"`             // the topic gets the largest partition count of these topics
	// Partitions is the explicit partition count of a repartition topic; 0: use the count from Sources.
	Partitions int32 `json:"partitions,omitempty"`
}

// Internals lists the internal topics. A repartition topic comes before the topics that depend on it, so that partition
// counts can be computed in one pass. m resolves topic patterns; if it is nil, Sources omits the topics that patterns
// match.
func (p *Plan) Internals(m Matches) []Internal {
	var reps, logs []Internal
	for _, s := range p.Subs {
		topics := s.Topics(m)
		for _, n := range s.Nodes {
			if n.Kind == Sink && n.Internal {
				reps = append(reps, Internal{Name: n.Topic, Sources: topics, Partitions: n.Partitions})
			}
		}
		for _, st := range s.Stores {
			logs = append(logs, Internal{Name: p.Changelog(st.Name), Changelog: true, Sources: topics})
		}
	}
	return append(reps, logs...)
}

// Copartitioned returns the groups of source topics whose records reach a common store, and which therefore need the
// same number of partitions. Each group is sorted by name.
func (p *Plan) Copartitioned(m Matches) [][]string {
	group := map[string]map[string]bool{} // the set that each topic belongs to
	var order []map[string]bool
	for _, s := range p.Subs {
		for _, st := range s.Stores {
			met := map[string]bool{}
			for n := range s.using(st) {
				sourcesOf(n, m, met)
			}
			for topic := range met {
				for other := range group[topic] {
					met[other] = true
				}
			}
			order = append(order, met)
			for topic := range met {
				group[topic] = met
			}
		}
	}
	var groups [][]string
	for _, met := range order {
		names := slices.Sorted(maps.Keys(met))
		if len(names) > 0 && maps.Equal(group[names[0]], met) && !slices.ContainsFunc(groups, func(g []string) bool { return slices.Equal(g, names) }) {
			groups = append(groups, names)
		}
	}
	return groups
}

// using lists the nodes that read or write a store.
func (s *Sub) using(st *Store) iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for _, n := range s.Nodes {
			if slices.Contains(n.Stores, st) && !yield(n) {
				return
			}
		}
	}
}

// sourcesOf adds the topics whose records reach n to the set topics.
func sourcesOf(n *Node, m Matches, topics map[string]bool) {
	for _, up := range n.Upstream() {
		for _, t := range m.Of(up) {
			topics[t] = true
		}
	}
}

// Changelog is the name of a store's changelog topic.
func (p *Plan) Changelog(store string) string { return (&Graph{App: p.App}).Changelog(store) }
