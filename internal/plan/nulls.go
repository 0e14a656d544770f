// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"fmt"
	"slices"
)

// A source cannot emit a null that its key or value type cannot represent. It drops the record if every operator that
// would receive the null would drop it too. Otherwise the record is a decoding error.
var (
	aggregations = []string{"count", "reduce", "aggregate"}
	// routers forward records unchanged, and have no other effect.
	routers = []string{"source", "filter", "split", "branch", "merge", "sample", "map-headers", "cogroup", "in-order"}
	// keepKey and keepValue forward the key or the value unchanged.
	keepKey   = []string{"map-values", "flat-map-values", "to-rows"}
	keepValue = []string{"select-key"}
	// dropNullKeys and dropNullValues drop records with a null key or value, as aggregations do.
	dropNullKeys   = []string{"table", "global-table", "join", "detect", "expire"}
	dropNullValues = []string{"join", "left-join", "join-global", "left-join-global", "join-left", "join-right", "detect", "expire"}
)

// NullKeyError returns the error for a record with a null key that the source's key type cannot represent, or nil if
// the record should be dropped.
func (g *Graph) NullKeyError(source *Node) error {
	user := g.nullUser(source, keepKey, func(n, user *Node) bool { return user == nil && n.dropsNullKeys() })
	if user == nil {
		return nil
	}
	return fmt.Errorf("the record has no key, so it cannot reach %s at %s: declare the topic with topic.Unkeyed if its keys do not matter, "+
		"or its keys as opt.V if some are missing, or skip such records with OnError on the source", user.Op, user.Place())
}

// NullValueError is NullKeyError for a null value. It ignores paths that lead to tables, which [Graph.TombstoneTargets]
// handles.
func (g *Graph) NullValueError(source *Node) error {
	user := g.nullUser(source, keepValue, func(n, user *Node) bool {
		return n.Kind == Operator && n.Delete != nil || user == nil && n.dropsNullValues()
	})
	if user == nil {
		return nil
	}
	return fmt.Errorf("the record is a tombstone (its value is null), so it cannot reach %s at %s: declare the topic's values as opt.V "+
		"and handle or filter tombstones in the operators, or skip such records with OnError on the source", user.Op, user.Place())
}

// nullUser returns a user of nulls: a node downstream of source that could use a record with a null. It returns nil if
// there is none. The operators in the lists routers and keep are not users. The search abandons a path when the
// function settles returns true. That function receives each node, and the first user before it on the path, or nil.
func (g *Graph) nullUser(source *Node, keep []string, settles func(n, user *Node) bool) *Node {
	if source.Internal { // the source upstream of the repartition topic has already decided
		return nil
	}
	seen := map[[2]*Node]bool{}
	var visit func(n, user *Node) *Node
	visit = func(n, user *Node) *Node {
		if seen[[2]*Node{n, user}] || settles(n, user) {
			return nil
		}
		seen[[2]*Node{n, user}] = true
		if !n.Internal && !slices.Contains(routers, n.Op) && !slices.Contains(keep, n.Op) {
			user = cmp.Or(user, n)
		}
		next := g.Successors(n)
		if len(next) == 0 && n.Op != "branch" || slices.Contains(aggregations, n.Op) || slices.Contains(combine, n.Op) {
			return user
		}
		for _, child := range next {
			if found := visit(child, user); found != nil {
				return found
			}
		}
		return nil
	}
	return visit(source, nil)
}

// Successors returns the children of a node, or the sources of the repartition topic that it writes.
func (g *Graph) Successors(n *Node) []*Node {
	if n.Kind != Sink || !n.Internal {
		return n.Children
	}
	return slices.DeleteFunc(slices.Clone(g.Nodes), func(other *Node) bool { return other.Kind != Source || other.Topic != n.Topic })
}

func (n *Node) dropsNullKeys() bool {
	if n.Op == "join-left" || n.Op == "join-right" { // the two sides are merged, and then joined
		join := n.Children[0].Children[0].Op
		return join == "join" || join == "left-join" && n.Op == "join-right"
	}
	return slices.Contains(aggregations, n.Op) || slices.Contains(dropNullKeys, n.Op)
}

func (n *Node) dropsNullValues() bool {
	if slices.Contains(aggregations, n.Op) { // time windows and sessions aggregate a null like any other value
		return !slices.ContainsFunc(n.Stores, func(s *Store) bool { return s.Rules.Windows != "" })
	}
	return slices.Contains(dropNullValues, n.Op)
}
