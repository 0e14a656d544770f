// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/kafka/partitioning"
)

// A KeyedGroup is sources whose records reach common stores with unchanged keys. All their topics must be partitioned by
// the same scheme. A source that alone feeds a store is a group too: its producers must agree with each other.
type KeyedGroup struct {
	Sources []*Node
	// Checked are the sources whose keys tasks check.
	Checked []*Node
	// Opaque are the sources of windowed keys that cannot be checked: the encoding does not tell key and window apart, and
	// the writer may have hashed either.
	Opaque []*Node
	// Allowed are the schemes that fit what the topology says of the sources. If there is none, their records cannot meet.
	Allowed partitioning.Set
	// Repartition is a source of a repartition topic, which fixes the scheme; nil if there is none.
	Repartition *Node
	// Declared says that the program has declared a known partitioner for one of the sources.
	Declared bool
}

// KeyedGroups returns the groups of all sub-topologies.
func (p *Plan) KeyedGroups() (groups []*KeyedGroup) {
	writers := sinksByTopic(p.nodes())
	chosen := func(n *Node) bool {
		return n.Returns || n.Stays || slices.ContainsFunc(writers[n.Topic], func(sink *Node) bool { return sink.Partitioned })
	}
	for _, s := range p.Subs {
		for _, sources := range s.groupsAt(func(n *Node, st *Store) bool { return !n.Rekeyed && !st.PerPartition }) {
			if every(sources, chosen) || every(sources, func(n *Node) bool { return n.Internal }) {
				continue // the program or the engine chooses all partitions
			}
			g := &KeyedGroup{Sources: sources, Allowed: partitioning.All}
			for _, n := range sources {
				g.add(n, writers[n.Topic])
			}
			groups = append(groups, g)
		}
	}
	return groups
}

func every(nodes []*Node, holds func(*Node) bool) bool {
	return !slices.ContainsFunc(nodes, func(n *Node) bool { return !holds(n) })
}

// add notes what is known of a source. writers are the application's sinks of its topic.
func (g *KeyedGroup) add(n *Node, writers []*Node) {
	opaque := n.Windowed && n.KeySuffix == 0
	switch {
	case n.Returns || n.Stays || n.Keyless || n.Partitioner == partitioning.Custom:
	case n.Internal:
		g.Repartition = n
		g.addWriters(n, writers)
	case opaque && n.Partitioner == "" && len(writers) > 0:
		g.addWriters(n, writers)
	case opaque && n.Partitioner == "":
		g.Opaque = append(g.Opaque, n)
	default:
		g.Checked = append(g.Checked, n)
		g.Declared = g.Declared || n.Partitioner != ""
		g.Allowed &= n.Partitioner.Schemes()
		if opaque {
			g.Allowed &= partitioning.WithWindow
		} else if n.KeySuffix == 0 {
			g.Allowed &= partitioning.KeyOnly
		}
	}
}

// addWriters allows only the scheme by which the application writes the topic of a source.
func (g *KeyedGroup) addWriters(source *Node, writers []*Node) {
	for _, sink := range writers {
		form := partitioning.KeyOnly
		if source.Windowed && !sink.ByHome && sink.KeySuffix == 0 {
			form = partitioning.WithWindow
		}
		g.Allowed &= form & partitioning.Murmur2.Schemes()
	}
}

// Topics lists the topics of some sources, in order.
func Topics(sources []*Node, m Matches) []string {
	var names []string
	for _, n := range sources {
		names = append(names, m.Of(n)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
