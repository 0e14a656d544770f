// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"bytes"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/kafka/partitioning"
)

// A keyGroup is a set of sources whose records are combined by key, and must therefore be co-partitioned.
type keyGroup []*Node

// keyGroups returns the key groups of s. It ignores the stores of custom processors and of delayed retries, because
// keys may have changed upstream of those stores.
func (s *Sub) keyGroups() []keyGroup {
	return s.groupsAt(func(n *Node, _ *Store) bool { return !n.OwnState })
}

// groupsAt groups the sources whose records reach a common store. It considers only the uses of a store for which the
// function counts returns true.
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

// hashed returns how many window bytes, at the end of a key, all topics of g can include in the partitioning hash.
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

// A Home describes how to compute the partition of a store's row from its key.
type Home struct {
	Suffix int // bytes at the end of the key that are not hashed
	// Exact is true if the store's keys are the record keys, encoded as in the upstream topics.
	Exact bool
}

// Home returns the Home of a store of s.
func (s *Sub) Home(st *Store) Home {
	home := Home{Suffix: st.Rows.Suffix, Exact: !st.Rows.OwnKeys && st.Rows.Format != TimerRows}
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

// placeWindows makes sure that equal windowed keys of a key group go to the same partition. A repartition topic is
// partitioned by key and window, unless another topic of its group is partitioned by the key alone.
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

// placeFor configures the sink n, which writes the topic of source, to partition keys like the rest of group.
func (n *Node) placeFor(source *Node, group keyGroup) {
	if suffix := max(source.KeySuffix-group.hashed(), 0); n.Internal && !source.Returns && n.KeySuffix != suffix {
		n.KeySuffix = suffix
	}
	alike := func(peer *Node) bool {
		return peer.Internal && peer.Keys.Encoding().Name() == source.Keys.Encoding().Name()
	}
	if n.ByHome && slices.ContainsFunc(group, alike) {
		n.ByHome = false // the repartition topic cannot separate key and window
	}
}

// A KeyConflict is a pair of sources that must be co-partitioned but encode their keys differently. With several
// partitions, equal keys then end up in different partitions. A topic with a custom partitioner never conflicts.
type KeyConflict struct{ Source, Other *Node }

// KeyConflicts pairs the first key encoding of each key group with every other encoding in the group. A conflict's
// Other reads a repartition topic only if its Source does too.
func (p *Plan) KeyConflicts() (all []KeyConflict) {
	for _, s := range p.Subs {
		for _, group := range s.keyGroups() {
			if len(group) == 1 {
				continue // avoid calling the source's serde
			}
			var encodings []*Node // the first source with each encoding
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
