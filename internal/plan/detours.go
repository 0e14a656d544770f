// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"slices"
	"strings"
)

// A Detour inserts a repartition topic before an operator, and returns the node that reads the topic back.
//
// A loop is a path of repartition topics that leads back to its own sub-topology. An input that feeds a loop cannot
// wait for the loop's records, so it runs ahead of them in event time: it has a higher stage (see stages.go). If an
// operator combines the input with the loop, Build puts a detour on the input's edge, because the new topic can wait.
// In this example, by-customer is the loop's topic, direct is the detour, and the numbers are stages:
//
//	orders (1) --+--> by-customer (0) --+--> join
//	             +--> direct (0) -------+
type Detour func(name string) *Node

// addDetour inserts detours at the first place that needs them. It reports whether the graph has changed.
func (g *Graph) addDetour(p *Plan, f flows) bool {
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			awaited := s.awaited(n, f)
			if awaited == nil {
				continue
			}
			// Reroute the siblings of n too: they may share a store with n, and must keep their relative order.
			siblings := slices.DeleteFunc(slices.Clone(n.Parents[0].Children), func(c *Node) bool { return s.awaited(c, f) == nil })
			name, direct := g.loopName(awaited, s), len(s.order.stages.of(n)) == 1
			stays := n.Rekeyed || slices.ContainsFunc(s.combinedSources(n, f), f.isPartitionedByHand)
			for _, c := range siblings {
				g.reroute(c, name, direct, stays)
			}
			return true
		}
	}
	return false
}

// awaited returns the source of a lower stage that n's input must wait for. It returns nil if there is none, or if n
// has no Detour.
func (s *Sub) awaited(n *Node, f flows) *Node {
	if n.Detour == nil || len(s.order.stages) == 0 || !f.needsOrder([]*Node{n}) {
		return nil
	}
	met := s.combinedSources(n, f)
	rank := func(source *Node) int { // prefer an ordered repartition topic, which gives the detour a better name
		if s.Hop(source.Topic) != nil {
			return 2 * s.StageAt(source)
		}
		return 2*s.StageAt(source) + 1
	}
	if last := slices.MinFunc(met, func(a, b *Node) int { return rank(a) - rank(b) }); s.StageAt(last) < slices.Max(s.order.stages.of(n)) {
		return last
	}
	return nil
}

// combinedSources finds the first stateful operator at or after n, and returns the sources whose data it combines.
func (s *Sub) combinedSources(n *Node, f flows) []*Node {
	for !n.Remembers() && len(n.Children) == 1 {
		n = n.Children[0]
	}
	met := n.inputs()
	if n.LooksUp != nil {
		return union(met, n.LooksUp.inputs())
	}
	downstream := f.downstream([]*Node{n}) // n cannot wait for its own downstream nodes
	for _, other := range s.Nodes {
		if n.writesWith(other) && !slices.Contains(downstream, other) {
			met = union(met, other.inputs())
		}
	}
	return met
}

// writesWith reports whether two operators share a store, and neither of them only looks up rows.
func (n *Node) writesWith(other *Node) bool {
	return n.LooksUp == nil && other.LooksUp == nil && !other.Shortcut &&
		slices.ContainsFunc(n.Stores, func(st *Store) bool { return slices.Contains(other.Stores, st) })
}

// isPartitionedByHand reports whether the program chooses the partitions when it writes the source's topic.
func (f flows) isPartitionedByHand(source *Node) bool {
	return slices.ContainsFunc(f.writers[source.Topic], func(sink *Node) bool { return sink.Partitioned })
}

// loopName returns the name that the program uses for the topic of a source of s.
func (g *Graph) loopName(source *Node, s *Sub) string {
	if source.Internal {
		return strings.TrimSuffix(strings.TrimPrefix(source.Topic, g.App+"-"), "-repartition")
	}
	return cmp.Or(source.Topic, s.Name)
}

// reroute inserts the detour of n between n and its parent. The flag direct says that all of n's input has one stage.
// The flag stays says that records must stay in their partition, because it cannot be derived from their keys.
func (g *Graph) reroute(n *Node, loop string, direct, stays bool) {
	parent, defined, name := n.Parents[0], len(g.Nodes), loop+"-merged"
	if direct {
		name = loop + "-direct"
	}
	children := parent.Children
	end := n.Detour(g.freeName(name, parent))
	at := slices.Index(children, n)
	parent.Children = slices.Concat(children[:at], parent.Children[len(children):], children[at+1:])
	n.Parents, n.Detour, end.Children = []*Node{end}, nil, append(end.Children, n)

	added := g.Nodes[defined:]
	for _, a := range added {
		a.Site, a.Direct, a.Stays = n.Site, direct && a.Kind == Source, stays && a.Kind != Operator
	}
	g.Nodes = slices.Concat(g.Nodes[:n.ID], added, g.Nodes[n.ID:defined]) // parents come first
	for id, m := range g.Nodes {
		m.ID = id
	}
}
