// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// Without a transaction, the parts of a commit reach the brokers in any order. If a store that drains (plan.Store.Drains) noted
// a record as gone before its results had arrived, a crash would lose the record. So the changelog of such a store is appended
// only when all before it is acknowledged. The worker waits for that, once per commit in which the store has changed.

func (t *assignedTask) drains(l task.SealedLayer) bool {
	return slices.ContainsFunc(t.sub.Stores, func(def *plan.Store) bool { return def.Drains && def.Name == l.Store.Name() })
}

// drainsLast returns the layers with those that drain at the end, against the order of the graph: one may drain into a later one.
func (t *assignedTask) drainsLast(layers []task.SealedLayer) []task.SealedLayer {
	ordered := slices.DeleteFunc(slices.Clone(layers), t.drains)
	for _, l := range slices.Backward(layers) {
		if t.drains(l) {
			ordered = append(ordered, l)
		}
	}
	return ordered
}
