// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// Without a transaction, the parts of a commit reach the brokers in any order. If a store that drains (plan.Store.Drains) noted
// a record as gone before its results had arrived, a crash would lose the record. So the changelog of such a store is appended
// only when all before it is acknowledged. The worker waits for that, once per commit in which the store has changed.

func (s *slot) drains(l task.SealedLayer) bool {
	return slices.ContainsFunc(s.sub.Stores, func(def *plan.Store) bool { return def.Drains && def.Name == l.Store.Name() })
}

// drainsLast returns the layers with those that drain at the end, against the order of the graph: one may drain into a later one.
func (s *slot) drainsLast(layers []task.SealedLayer) []task.SealedLayer {
	ordered := slices.DeleteFunc(slices.Clone(layers), s.drains)
	for _, l := range slices.Backward(layers) {
		if s.drains(l) {
			ordered = append(ordered, l)
		}
	}
	return ordered
}

// awaitDrained waits until a layer may be appended to its changelog.
func (w *worker) awaitDrained(s *slot, l task.SealedLayer) error {
	if w.txn != nil || !s.drains(l) {
		return nil
	}
	acked := make(chan error, 1)
	w.lane.Barrier(func(err error) { acked <- err })
	look := time.NewTicker(100 * time.Millisecond) // a closed lane may keep its barriers while brokers are away
	defer look.Stop()
	for w.laneOpen() {
		select {
		case err := <-acked:
			return err
		case <-look.C:
		}
	}
	return kafkaio.ErrClosed
}

func (w *worker) laneOpen() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.cut && !w.laneClosed
}
