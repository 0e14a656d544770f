// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A pauseHook belongs to an operator that stops waiting for earlier records when the input pauses. The input has not
// paused while unprocessed records remain, in this task's inputs or upstream of its ordered inputs.
type pauseHook struct {
	hook
	waits func() bool
}

func (e env) AtPause(n *plan.Node, waits func() bool, run func() error) {
	e.t.pauseHooks = append(e.t.pauseHooks, pauseHook{hook{n, run}, waits})
}

// WaitsForPause reports whether [Task.Pause] has something to do.
func (t *Task) WaitsForPause() bool {
	return slices.ContainsFunc(t.pauseHooks, func(h pauseHook) bool { return h.waits() })
}

// pauseAt returns the wall-clock time at which the input counts as paused, or Never if no operator waits for a pause.
func (t *Task) pauseAt() int64 {
	if !t.WaitsForPause() {
		return Never
	}
	return t.activeAt + plan.PauseMs
}

// pauseIfDue is called when the task has found no record to process.
func (t *Task) pauseIfDue() error {
	if t.cfg.Instant != nil || t.pauseAt() > t.now || t.Busy() || !t.hasPassed(t.merge.stages[0], order.MaxKey, t.merge.latest+plan.PauseMs) {
		return nil
	}
	return t.Pause()
}

// Pause makes the operators do the next part of the work that waits for a pause in the input. Run calls it, unless the
// owner merges the inputs of several tasks itself.
func (t *Task) Pause() error {
	t.current, t.merge.moved = plan.Current{Partition: t.id.Partition}, true
	for _, h := range t.pauseHooks {
		if err := t.runInOrder(h.node, h.run); err != nil {
			return err
		}
	}
	return nil
}
