// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A draining store (plan.Store.Drains) holds records until their results are emitted, and then deletes them. Without a
// transaction, results and changelog records reach the brokers in any order. If a deletion arrived before its result, a
// crash would lose the record. So a commit waits until all earlier records are acknowledged before it appends the
// changes of such a store.

func (t *assignedTask) drains(l task.SealedLayer) bool {
	return slices.ContainsFunc(t.sub.Stores, func(def *plan.Store) bool { return def.Drains && def.Name == l.Store.Name() })
}

// drainsLast moves the changes of draining stores to the end of the list. It puts downstream stores first, because one
// draining store may emit into another.
func (t *assignedTask) drainsLast(layers []task.SealedLayer) []task.SealedLayer {
	ordered := slices.DeleteFunc(slices.Clone(layers), t.drains)
	for _, l := range slices.Backward(layers) {
		if t.drains(l) {
			ordered = append(ordered, l)
		}
	}
	return ordered
}
