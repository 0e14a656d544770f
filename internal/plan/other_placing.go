// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// An OtherPlacing is a way in which an earlier version of the program or of the library may have partitioned the
// windowed keys in some repartition topics. If the plan includes the window in a key's hash, the OtherPlacing leaves it
// out, and vice versa.
type OtherPlacing struct {
	Sub      *Sub
	Suffixes map[string]int // by topic, the [Node.KeySuffix] that its sinks had
	Stores   []MovedStore   // the stores that only these topics fill
	Misses   bool           // records did not reach the partition of their join partners from other topics
}

// A MovedStore is a store whose rows are in different partitions under an [OtherPlacing].
type MovedStore struct {
	*Store
	Planned, Other int  // unhashed bytes at the end of a key, in the plan and in the OtherPlacing
	Exact          bool // see [Home]
}

// OtherPlacings returns the alternative partitionings that would move the rows of a store.
func (p *Plan) OtherPlacings() (all []OtherPlacing) {
	for _, s := range p.Subs {
		if !slices.ContainsFunc(s.Sources, (*Node).repartitionsWindows) {
			continue
		}
		groups := s.keyGroups()
		grouped := slices.Concat(groups...)
		for _, n := range s.Sources {
			if !slices.Contains(grouped, n) { // it may fill a user-defined store
				groups = append(groups, keyGroup{n})
			}
		}
		for _, group := range groups {
			if other := s.otherPlacing(group); len(other.Stores) > 0 {
				all = append(all, other)
			}
		}
	}
	return all
}

func (n *Node) repartitionsWindows() bool { return n.Internal && !n.Returns && n.KeySuffix > 0 }

func (s *Sub) otherPlacing(group keyGroup) OtherPlacing {
	windowed := slices.DeleteFunc(slices.Clone(group), func(n *Node) bool { return !n.repartitionsWindows() })
	planned, whole, hashed := group.hashed(), windowed.hashed(), 0
	other := OtherPlacing{Sub: s, Suffixes: map[string]int{}, Misses: planned < whole}
	if other.Misses {
		hashed = whole
	}
	for _, n := range windowed {
		other.Suffixes[n.Topic] = n.KeySuffix - hashed
	}
	for _, st := range s.Stores {
		if s.filledBy(st, windowed) {
			suffix := max(st.Rows.Suffix, whole) // a user-defined store declares no suffix
			other.Stores = append(other.Stores, MovedStore{st, suffix - planned, suffix - hashed, s.Home(st).Exact && suffix == st.Rows.Suffix})
		}
	}
	return other
}

// filledBy reports whether the first operator that uses st receives only records of g. It ignores later operators,
// which may be joins that only read the store.
func (s *Sub) filledBy(st *Store, g keyGroup) bool {
	first := slices.IndexFunc(s.Nodes, func(n *Node) bool { return slices.Contains(n.Stores, st) })
	if first < 0 {
		return false
	}
	sources := slices.DeleteFunc(s.Nodes[first].Upstream(), func(n *Node) bool { return n.Kind != Source })
	return len(sources) > 0 && !slices.ContainsFunc(sources, func(n *Node) bool { return !slices.Contains(g, n) })
}
