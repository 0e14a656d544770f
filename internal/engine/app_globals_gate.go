// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/plan"
)

// A join must see all rows of a global table that were written before the joined record. The table is updated in
// rounds, each of which reads its topic to the end. So a record waits for a round that began after the record was known
// to be on the broker. One round releases an input up to its end offset, so a backlog waits only once.

// A gate holds back the fetched records of one input until a global table is up to date for them.
type gate struct {
	table   *globalTable
	cleared *atomic.Int64 // records before this offset may be processed
}

// isGated reports whether the next batch in the queue must wait.
func (in *inputState) isGated() bool {
	return slices.ContainsFunc(in.gates, func(g gate) bool { return in.queue.firstEnd() > g.cleared.Load() })
}

// requestRounds wakes the global tables that hold back any of the input's records before the given offset.
func (in *inputState) requestRounds(next int64) {
	for _, g := range in.gates {
		if next > g.cleared.Load() {
			g.table.Wake()
		}
	}
}

// A clearance is the offset up to which a gate opens when the current round ends.
type clearance struct {
	task *assignedTask
	gate gate
	upTo int64
}

// gatesOf returns new gates for an input of sub: one for each global table that sub reads.
func (gs *globalTables) gatesOf(sub *plan.Sub) (gates []gate) {
	for _, g := range gs.all {
		holds := func(st *plan.Store) bool { return slices.Contains(g.sub.Stores, st) }
		if slices.ContainsFunc(sub.Nodes, func(n *plan.Node) bool { return slices.ContainsFunc(n.GlobalRows, holds) }) {
			gates = append(gates, gate{g, new(atomic.Int64)})
		}
	}
	return gates
}

// beginRound notes which input records exist before a round of g. The returned function is called after the round, and
// lets the tasks process these records.
func (gs *globalTables) beginRound(g *globalTable) (done func()) {
	due := gs.clearances(g)
	return func() {
		for _, c := range due {
			c.gate.cleared.Store(c.upTo)
			c.task.schedule()
		}
	}
}

func (gs *globalTables) clearances(g *globalTable) (due []clearance) {
	gs.app.mu.Lock()
	defer gs.app.mu.Unlock()
	for _, t := range gs.app.tasks.byID {
		for _, in := range t.inputs() {
			for _, gate := range in.gates {
				if known := max(in.end.Load(), in.fetched.Load()); gate.table == g && known > gate.cleared.Load() {
					due = append(due, clearance{t, gate, known})
				}
			}
		}
	}
	return due
}
