// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"bytes"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/kafka/partitioning"
)

// A keyGroup is sources whose records meet by their keys.
type keyGroup []*Node

// keyGroups leaves out the program's own steps and stores of failed records: the keys may have changed before those.
func (s *Sub) keyGroups() []keyGroup {
	return s.groupsAt(func(n *Node, _ *Store) bool { return !n.OwnState })
}

// groupsAt returns the groups of sources whose records meet in the stores of the operators that count.
func (s *Sub) groupsAt(counts func(*Node, *Store) bool) (groups []keyGroup) {
	for _, st := range s.Stores {
		met := map[*Node]bool{}
		for n := range s.using(st) {
			if counts(n, st) && st.Rows.Format != RetryRows {
				for _, up := range n.Upstream() {
					met[up] = true
				}
			}
		}
		groups = slices.DeleteFunc(groups, func(g keyGroup) bool {
			joined := slices.ContainsFunc(g, func(n *Node) bool { return met[n] })
			for _, n := range g {
				met[n] = met[n] || joined
			}
			return joined
		})
		if g := slices.DeleteFunc(slices.Clone(s.Sources), func(n *Node) bool { return !met[n] }); len(g) > 0 {
			groups = append(groups, g)
		}
	}
	return groups
}

// hashed returns how many bytes of windows count for the partition in all topics of g.
func (g keyGroup) hashed() int {
	least := math.MaxInt
	for _, n := range g {
		if !n.Internal {
			return 0
		} else if !n.Returns {
			least = min(least, n.KeySuffix)
		}
	}
	return least
}

// A Home says in which partition a store has the row of a key.
type Home struct {
	Suffix int // bytes at the end of the key that are not hashed
	// Exact says that the store has the keys of its records, as the topics before it encode them.
	Exact bool
}

// Home returns that of one of s's stores.
func (s *Sub) Home(st *Store) Home {
	home := Home{Suffix: st.Rows.Suffix, Exact: !st.Rows.OwnKeys}
	groups := s.keyGroups()
	for n := range s.using(st) {
		for _, up := range n.Upstream() {
			if i := slices.IndexFunc(groups, func(g keyGroup) bool { return slices.Contains(g, up) }); i >= 0 {
				home.Suffix = max(st.Rows.Suffix-groups[i].hashed(), 0)
			}
		}
	}
	home.Exact = home.Exact && !slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.Recoded })
	return home
}

// placeWindows lets windowed keys that meet have one partition. A repartition topic hashes the window with its key,
// unless it meets a topic that does not.
func (g *Graph) placeWindows(p *Plan) {
	writers := sinksByTopic(g.Nodes)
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

func sinksByTopic(nodes []*Node) map[string][]*Node {
	sinks := map[string][]*Node{}
	for _, n := range nodes {
		if n.Kind == Sink && n.Topic != "" {
			sinks[n.Topic] = append(sinks[n.Topic], n)
		}
	}
	return sinks
}

// placeFor lets a sink put keys where the group of its topic's source has them.
func (n *Node) placeFor(source *Node, group keyGroup) {
	if suffix := max(source.KeySuffix-group.hashed(), 0); n.Internal && !source.Returns && n.KeySuffix != suffix {
		n.KeySuffix = suffix
	}
	alike := func(peer *Node) bool {
		return peer.Internal && peer.Keys.Encoding().Name() == source.Keys.Encoding().Name()
	}
	if n.ByHome && slices.ContainsFunc(group, alike) {
		n.ByHome = false // the repartition topic cannot tell key and window apart
	}
}

// A KeyConflict is a source whose keys have other bytes than those of a source that it meets. With several partitions,
// equal keys then lie in different ones. A topic with a custom partitioner has no conflict.
type KeyConflict struct{ Source, Other *Node }

// KeyConflicts returns one for each further encoding in a group. Other is a repartition topic only if Source is one.
func (p *Plan) KeyConflicts() (all []KeyConflict) {
	for _, s := range p.Subs {
		for _, group := range s.keyGroups() {
			if len(group) == 1 {
				continue // its serde is not asked
			}
			var encodings []*Node // the first source with each
			for _, internal := range []bool{false, true} {
				for _, n := range group {
					same := func(peer *Node) bool { return bytes.Equal(peer.ZeroKey(), n.ZeroKey()) }
					if n.Internal == internal && !n.Returns && n.Partitioner != partitioning.Custom && n.ZeroKey != nil && n.ZeroKey() != nil && !slices.ContainsFunc(encodings, same) {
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
