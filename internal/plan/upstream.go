// SPDX-License-Identifier: Apache-2.0

package plan

// Upstream returns n and the nodes whose records reach it within a task, the nearest first.
func (n *Node) Upstream() []*Node {
	all, seen := []*Node{n}, map[*Node]bool{n: true}
	for i := 0; i < len(all); i++ {
		for _, p := range all[i].Parents {
			if !seen[p] {
				all, seen[p] = append(all, p), true
			}
		}
	}
	return all
}
