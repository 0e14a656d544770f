// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A draining store (plan.Store.Drains) buffers records and deletes each one when it emits the result. Without a
// transaction, the parts of a commit reach the brokers in any order. If the deletion arrived before the result, a crash
// would lose the record. So the changelog of such a store is appended only after all earlier records are acknowledged.
// The worker waits for that once per commit in which the store has changed.

func (t *assignedTask) drains(l task.SealedLayer) bool {
	return slices.ContainsFunc(t.sub.Stores, func(def *plan.Store) bool { return def.Drains && def.Name == l.Store.Name() })
}

// drainsLast moves the write buffers of draining stores to the end, in reverse topology order, because one such store
// may drain into a later one.
func (t *assignedTask) drainsLast(layers []task.SealedLayer) []task.SealedLayer {
	ordered := slices.DeleteFunc(slices.Clone(layers), t.drains)
	for _, l := range slices.Backward(layers) {
		if t.drains(l) {
			ordered = append(ordered, l)
		}
	}
	return ordered
}
