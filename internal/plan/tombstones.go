// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"fmt"
	"slices"
)

// A source whose value type has no null cannot send a tombstone through its operators. It passes the tombstone directly
// to the tables that are built from its records, provided that the operators in between preserve keys and record order.
var (
	// keepAll lists the operators that emit one record for each input record.
	keepAll = []string{"map-values", "map-headers", "peek", "merge", "branch", "left-join", "left-join-global"}
	// keepSome lists the operators that may drop a record.
	keepSome = []string{"filter", "split", "sample", "flat-map-values", "join", "join-global", "drop-duplicates", "throttle"}
	// combine lists the operators whose results are not the value of a single record, so that a tombstone does not
	// apply to them.
	combine = []string{"to-stream", "join-left", "join-right", "detect"}
)

// TombstoneTargets returns the nodes in a source's task that receive its tombstones; see [Node.Delete]. It returns an
// error if a table is built from the source's records but a tombstone cannot reach it.
func (g *Graph) TombstoneTargets(source *Node) ([]*Node, error) {
	w := tombstoneWalk{graph: g, seen: map[tombstonePath]bool{}}
	w.children(tombstonePath{at: source})
	return w.targets, w.err
}

// A tombstonePath summarizes a path from the source to the node at.
type tombstonePath struct {
	at       *Node
	sink     *Node // of the first repartition topic on the path
	filter   *Node // the last operator that may drop records
	obstacle *Node // the first operator that a tombstone cannot pass
}

type tombstoneWalk struct {
	graph   *Graph
	seen    map[tombstonePath]bool
	targets []*Node
	err     error
}

func (w *tombstoneWalk) children(p tombstonePath) {
	for _, p.at = range w.graph.Successors(p.at) {
		if !w.seen[p] && !slices.Contains(combine, p.at.Op) {
			w.seen[p] = true
			w.visit(p)
		}
	}
}

func (w *tombstoneWalk) visit(p tombstonePath) {
	switch n := p.at; {
	case n.Kind == Operator && n.Delete != nil:
		w.reach(p)
		return
	case n.Kind == Source || p.obstacle != nil:
	case n.Delete != nil:
		p.sink = cmp.Or(p.sink, n)
	case slices.ContainsFunc(n.Stores, func(st *Store) bool { return st.Rows.Format == RetryRows }):
		p.obstacle = n // the tombstone would overtake records that wait for a retry
	case p.filter != nil && n.mergesSources():
		p.obstacle = p.filter // the row to delete may have come from the other source
	case slices.Contains(keepSome, n.Op):
		p.filter = n
	case !slices.Contains(keepAll, n.Op):
		p.obstacle = n
	}
	w.children(p)
}

// reach records a path that ends at a table.
func (w *tombstoneWalk) reach(p tombstonePath) {
	target := cmp.Or(p.sink, p.at)
	switch {
	case p.obstacle != nil:
		w.err = fmt.Errorf("the record is a tombstone, which cannot pass %s at %s to delete a row of the table at %s: "+
			"declare the topic's values as opt.V and handle tombstones in the operators, or skip such records with OnError on the source",
			p.obstacle.Op, p.obstacle.Place(), p.at.Place())
	case !slices.Contains(w.targets, target):
		w.targets = append(w.targets, target)
	}
}

// mergesSources reports whether n merges the records of several sources.
func (n *Node) mergesSources() bool {
	return len(n.Parents) > 1 && len(slices.DeleteFunc(n.Upstream(), func(up *Node) bool { return up.Kind != Source })) > 1
}
