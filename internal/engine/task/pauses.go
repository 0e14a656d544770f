// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// pauseHooks holds the work that waits for a pause in the input. An operator that sorts records, for example, stops
// waiting for earlier ones then. The input has not paused while unprocessed records remain, either in this task or
// upstream of its ordered inputs (see [orderedInput]).
type pauseHooks struct {
	all      []pauseHook
	activeAt int64 // wall-clock time at which a record was last processed
}

// A pauseHook is the work of one operator.
type pauseHook struct {
	hook
	waits func() bool
}

func (e env) AtPause(n *plan.Node, waits func() bool, run func() error) {
	e.t.pauses.all = append(e.t.pauses.all, pauseHook{hook{n, run}, waits})
}

// WaitsForPause reports whether [Task.Pause] has something to do.
func (t *Task) WaitsForPause() bool { return t.pauses.waits() }

func (ps *pauseHooks) waits() bool {
	return slices.ContainsFunc(ps.all, func(h pauseHook) bool { return h.waits() })
}

// dueAt returns the wall-clock time at which the input counts as paused, or Never if no operator waits for a pause.
func (ps *pauseHooks) dueAt() int64 {
	if !ps.waits() {
		return Never
	}
	return ps.activeAt + plan.PauseMs
}

// pauseIfDue is called when the task has found no record to process. The end of a bounded input is no pause, because
// the results must not depend on where a run has stopped.
func (t *Task) pauseIfDue() error {
	if t.wall.simulated || t.end.run != nil || t.pauses.dueAt() > t.wall.now || t.Busy() || !t.merge.hasPassed(t.merge.stages[0], order.MaxKey, t.inputs.lastSeen+plan.PauseMs) {
		return nil
	}
	return t.Pause()
}

// Pause makes the operators do the next part of the work that waits for a pause in the input. [Task.Run] calls it. A
// caller that does not use Run, such as the test driver, calls it directly.
func (t *Task) Pause() error {
	t.scope.leaveRecord()
	t.merge.moved = true
	for _, h := range t.pauses.all {
		if err := t.caller.runInOrder(h.node, h.run); err != nil {
			return err
		}
	}
	return nil
}
