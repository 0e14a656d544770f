// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"context"
	"slices"
	"time"
)

// Calls describes a concurrent operator: one whose function runs outside the task's goroutine.
type Calls struct {
	Limit   int           // maximum number of concurrent calls per task
	Timeout time.Duration // of one attempt; 0: none
	Batched bool          // a goroutine gets many records at once if the function is fast
	ByKey   bool          // a call starts after the previous call of its key has ended
	InOrder bool          // results are emitted in input order, even if no downstream operator needs that
}

// A Held is a record that its task holds back until all earlier records have been processed.
type Held interface {
	// Forward sends the record downstream. The task does not use the Held afterwards.
	Forward() error
}

// A Call is a record in a concurrent operator. Forward sends its result downstream, and is not called after a failure.
type Call interface {
	Held
	// Run calls the user's function. It is the only method that runs on another goroutine.
	Run(ctx context.Context) error
}

// A RowCall is a Call that reads and changes the row of its key. If a goroutine gets several calls of one key in a
// batch, they use one copy of the row: the first call loads and saves the copy, and the others share it.
type RowCall interface {
	Call
	Load() error
	Share(first RowCall)
	Save() error
}

// A Delayed replaces the entry function of a child node that is at a higher level than its parent. See [Sub.Levels].
type Delayed struct {
	Entry any
	Hold  func(Held) error // forwards a record after all earlier records have reached the child's level
}

// Levels returns the level of each node: the number of concurrent operators that a record may have passed before it
// reaches the node. Nodes that share a store have the same level, unless a concurrent operator lies between them. A
// task preserves the order of records from level to level, so that a join downstream of a slow call sees both of its
// sides equally delayed.
func (s *Sub) Levels() map[*Node]int {
	var ties [][2]*Node
	levels, _ := s.levels(nil)
	for i, a := range s.Nodes {
		for _, b := range s.Nodes[:i] {
			if !slices.ContainsFunc(a.Stores, func(st *Store) bool { return slices.Contains(b.Stores, st) }) {
				continue
			}
			more := append(ties, [2]*Node{a, b})
			if tied, ok := s.levels(more); ok {
				levels, ties = tied, more
			}
		}
	}
	return levels
}

// levels returns the lowest levels at which the two nodes of each pair in ties are equal, or false if there are none.
func (s *Sub) levels(ties [][2]*Node) (map[*Node]int, bool) {
	levels, most := map[*Node]int{}, len(s.Concurrent())
	for changed := true; changed; {
		changed = false
		raise := func(n *Node, to int) {
			if levels[n] < to {
				levels[n], changed = to, true
			}
		}
		for _, n := range s.Nodes {
			if levels[n] > most {
				return nil, false
			}
			for _, c := range n.Children {
				raise(c, n.ResultLevel(levels))
			}
		}
		for _, tie := range ties {
			raise(tie[0], levels[tie[1]])
			raise(tie[1], levels[tie[0]])
		}
	}
	return levels, true
}

// ResultLevel returns the level of the records that n emits.
func (n *Node) ResultLevel(levels map[*Node]int) int {
	if n.Calls != nil {
		return levels[n] + 1
	}
	return levels[n]
}

// Concurrent returns the concurrent operators.
func (s *Sub) Concurrent() []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return n.Calls == nil })
}

// Remembers reports whether n may keep state or time, so that its results may depend on the order of records.
func (n *Node) Remembers() bool { return len(n.Stores) > 0 || n.OwnState }

// keepsOrder reports whether the concurrent operator n must emit its results in input order. That is so if a stateful
// operator is downstream, even across topics, or if n keeps the order per key and a merge is downstream.
func (g *Graph) keepsOrder(n *Node) bool {
	seen := map[*Node]bool{}
	var needs func(*Node) bool
	needs = func(at *Node) bool {
		if seen[at] {
			return false
		}
		seen[at] = true
		if at.Kind == Sink { // a sink without a Topic chooses one per record
			return slices.ContainsFunc(g.Nodes, func(s *Node) bool {
				return s.Kind == Source && (at.Topic == "" || s.Reads(at.Topic)) && needs(s)
			})
		}
		return at.Remembers() || n.Calls.ByKey && len(at.Parents) > 1 || slices.ContainsFunc(at.Children, needs)
	}
	return n.Calls.InOrder || slices.ContainsFunc(n.Children, needs)
}
