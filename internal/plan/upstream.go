// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// Upstream returns n and the nodes whose records reach it within a task, the nearest first.
func (n *Node) Upstream() []*Node { return n.upstream(func(*Node) bool { return true }) }

// inOrder is Upstream without the paths through a [Node.Shortcut], which carry no records while topics are ordered.
func (n *Node) inOrder() []*Node { return n.upstream(func(p *Node) bool { return !p.Shortcut }) }

// inputs returns the sources among the nodes that inOrder returns.
func (n *Node) inputs() []*Node {
	return slices.DeleteFunc(n.inOrder(), func(n *Node) bool { return n.Kind != Source })
}

func (n *Node) upstream(passes func(*Node) bool) []*Node {
	all, seen := []*Node{n}, map[*Node]bool{n: true}
	for i := 0; i < len(all); i++ {
		for _, p := range all[i].Parents {
			if !seen[p] && passes(p) {
				all, seen[p] = append(all, p), true
			}
		}
	}
	return all
}
