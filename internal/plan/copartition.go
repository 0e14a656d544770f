// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/kafka/partitioning"
)

// A KeyedGroup is a set of sources whose records reach common stores with unchanged keys. All their topics must be
// partitioned by the same scheme. A source that is the only input of a store also forms a group, because its producers
// must agree with each other.
type KeyedGroup struct {
	Sources []*Node
	// Checked lists the sources for which tasks verify that keys are in the right partition.
	Checked []*Node
	// Opaque lists the sources with windowed keys that cannot be verified: the encoding does not separate key and
	// window, and the producer may have hashed the key with or without its window.
	Opaque []*Node
	// Allowed holds the partitioning schemes that are consistent with the topology's declarations. If it is empty, the
	// sources cannot be co-partitioned.
	Allowed partitioning.Set
	// Repartition is a source that reads a repartition topic, which determines the scheme; nil if there is none.
	Repartition *Node
	// Declared is true if the program has declared a known partitioner for one of the sources.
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

// add adds a source to the group. writers are the application's sinks that write the source's topic.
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

// addWriters restricts Allowed to the scheme that the application uses to write the source's topic.
func (g *KeyedGroup) addWriters(source *Node, writers []*Node) {
	for _, sink := range writers {
		form := partitioning.KeyOnly
		if source.Windowed && !sink.ByHome && sink.KeySuffix == 0 {
			form = partitioning.WithWindow
		}
		g.Allowed &= form & partitioning.Murmur2.Schemes()
	}
}

// Topics returns the sorted topics that the sources read.
func Topics(sources []*Node, m Matches) []string {
	var names []string
	for _, n := range sources {
		names = append(names, m.Of(n)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
