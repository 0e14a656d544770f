// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// A graph holds the operators that are built for one task. The plan describes each operator as a [plan.Node]. Building
// a node returns its entry point: the function that its parents call with each record. The types of entry points depend
// on the types of keys and values, so they are kept as any.
type graph struct {
	sub     *plan.Sub
	entries map[*plan.Node]any   // entry points of all nodes except sources
	outs    map[*plan.Node][]any // for each source, the entry points of its children
	queues  *orderingQueues      // may be nil
}

// edges returns the edges from a node to its children.
func (g *graph) edges(n *plan.Node) []any {
	outs := make([]any, len(n.Children))
	for i, c := range n.Children {
		outs[i] = g.edgeTo(n, c, g.entries[c])
	}
	return outs
}

// edgeTo returns the edge from a node to the entry point of a downstream node. If the two nodes are on different levels
// (see [orderingQueues]), the edge goes through the queues.
func (g *graph) edgeTo(n, child *plan.Node, entry any) any {
	l := g.queues
	if l == nil || n.ResultLevel(l.levels) == l.levels[child] {
		return entry
	}
	from, to := n.ResultLevel(l.levels), l.levels[child]
	return plan.Delayed{Entry: entry, Hold: func(h plan.Held) error { return l.send(l.newEntry(n, to, h), from) }}
}

// findOperator finds an operator by its description. If none matches exactly, it ignores the source location, which may
// have changed in another version of the program.
func (g *graph) findOperator(description string) (*plan.Node, error) {
	var found []*plan.Node
	for _, same := range []func(n *plan.Node) bool{
		func(n *plan.Node) bool { return Describes(description, n) },
		func(n *plan.Node) bool {
			unplaced := *n
			unplaced.Site = ""
			return Describe(&unplaced) == description[:max(0, strings.LastIndex(description, " at "))]
		},
	} {
		for _, n := range g.sub.Nodes {
			if same(n) {
				found = append(found, n)
			}
		}
		if len(found) == 1 {
			return found[0], nil
		}
		if len(found) > 1 {
			return nil, fmt.Errorf("%w: several operators match %s", ErrNoReplay, description)
		}
	}
	return nil, fmt.Errorf("%w: the program has no operator %s any more", ErrNoReplay, description)
}

// pathTo returns the nodes from the source of a topic to n, both included.
func (g *graph) pathTo(n *plan.Node, topic string) ([]*plan.Node, error) {
	var paths [][]*plan.Node
	var walk func(path []*plan.Node)
	walk = func(path []*plan.Node) {
		at := path[len(path)-1]
		if at == n {
			paths = append(paths, slices.Clone(path))
			return
		}
		for _, c := range at.Children {
			walk(append(path, c))
		}
	}
	for _, s := range g.sub.Sources {
		if s.Reads(topic) {
			walk([]*plan.Node{s})
		}
	}
	switch len(paths) {
	case 0:
		return nil, fmt.Errorf("records of %s do not reach %s", topic, Describe(n))
	case 1:
		return paths[0], nil
	}
	return nil, fmt.Errorf("records of %s reach %s by several paths", topic, Describe(n))
}

// only returns an edge for each child of a node: the given edge for path[0], and a discarding one for the others.
func (g *graph) only(step *plan.Node, path []*plan.Node, next any) []any {
	outs := make([]any, len(step.Children))
	for i, c := range step.Children {
		if outs[i] = next; c != path[0] {
			entry := reflect.TypeOf(g.entries[c])
			outs[i] = reflect.MakeFunc(entry, func([]reflect.Value) []reflect.Value { return []reflect.Value{reflect.Zero(entry.Out(0))} }).Interface()
		}
	}
	return outs
}

// Describe names a node in errors by its kind, its name and its source location.
func Describe(n *plan.Node) string {
	s := n.Op
	if n.Name != "" {
		s += fmt.Sprintf(" %q", n.Name)
	}
	if n.Site != "" {
		s += " at " + n.Place()
	}
	return s
}
