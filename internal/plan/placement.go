// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"bytes"
	"slices"
)

// keyGroups returns the groups of sources whose records meet by their keys. It leaves out the program's own steps
// and stores of failed records: the keys may have changed before those.
func (s *Sub) keyGroups() [][]*Node {
	if len(s.Sources) < 2 {
		return nil
	}
	var groups [][]*Node
	for _, st := range s.Stores {
		met := map[*Node]bool{}
		for n := range s.using(st) {
			if !n.OwnState && st.Rows.Format != RetryRows {
				for _, up := range n.Upstream() {
					met[up] = true
				}
			}
		}
		groups = slices.DeleteFunc(groups, func(g []*Node) bool {
			joined := slices.ContainsFunc(g, func(n *Node) bool { return met[n] })
			for _, n := range g {
				met[n] = met[n] || joined
			}
			return joined
		})
		groups = append(groups, slices.DeleteFunc(slices.Clone(s.Sources), func(n *Node) bool { return !met[n] }))
	}
	for i, g := range groups {
		groups[i] = slices.DeleteFunc(g, func(n *Node) bool { return n.Returns })
	}
	return slices.DeleteFunc(groups, func(g []*Node) bool { return len(g) < 2 })
}

// placeWindows lets windowed keys that meet have one partition. A repartition topic hashes the window with its key,
// unless it meets a topic that does not.
func (g *Graph) placeWindows(p *Plan) {
	g.placing.Lock() // several instances may start with one graph: the first one changes its nodes
	defer g.placing.Unlock()
	writers := map[string][]*Node{}
	for _, n := range g.Nodes {
		if n.Kind == Sink {
			writers[n.Topic] = append(writers[n.Topic], n)
		}
	}
	for _, s := range p.Subs {
		for _, group := range s.keyGroups() {
			for _, n := range group {
				for _, sink := range writers[n.Topic] {
					sink.placeFor(n, group)
				}
			}
		}
	}
}

// placeFor lets a sink put keys where the group of its topic's source has them.
func (n *Node) placeFor(source *Node, group []*Node) {
	hashed := source.KeySuffix // bytes of windows that count in all topics of the group
	for _, peer := range group {
		if !peer.Internal {
			hashed = 0
			continue
		}
		hashed = min(hashed, peer.KeySuffix)
		if n.ByHome && peer.Keys.Encoding().Name() == source.Keys.Encoding().Name() {
			n.ByHome = false // the repartition topic cannot tell key and window apart
		}
	}
	if suffix := source.KeySuffix - hashed; n.Internal && n.KeySuffix != suffix {
		n.KeySuffix = suffix
	}
}

// A KeyConflict is a source whose keys have other bytes than those of a source that it meets. With several partitions,
// equal keys then lie in different ones, unless the producers of a named topic see to it.
type KeyConflict struct{ Source, Other *Node }

// KeyConflicts returns one for each further encoding in a group. Other is a repartition topic only if Source is one.
func (p *Plan) KeyConflicts() (all []KeyConflict) {
	for _, s := range p.Subs {
		for _, group := range s.keyGroups() {
			var encodings []*Node // the first source with each
			for _, internal := range []bool{false, true} {
				for _, n := range group {
					same := func(peer *Node) bool { return bytes.Equal(peer.ZeroKey(), n.ZeroKey()) }
					if n.Internal == internal && n.ZeroKey != nil && n.ZeroKey() != nil && !slices.ContainsFunc(encodings, same) {
						encodings = append(encodings, n)
					}
				}
			}
			for i := 1; i < len(encodings); i++ {
				all = append(all, KeyConflict{encodings[i], encodings[0]})
			}
		}
	}
	return all
}
