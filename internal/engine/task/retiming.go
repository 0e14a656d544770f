// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// retiming tracks where a task is retimed, meaning that an operator has chosen a timestamp of its own (see
// [plan.Instant.Retimed]). Each stage has its own flag, because a higher stage can run ahead by the whole consumer lag.
// So does each level, because it sees records later than the level before it.
type retiming struct {
	stages []retimedStage // by stage number; nil: no time rule of the task depends on retiming
	level  int            // the level that is running
}

type retimedStage struct {
	committed *int64 // NoTime until any level is retimed
	levels    []bool
}

// retimedName is the name under which a stage commits that it is retimed.
func retimedName(stage int) string {
	if stage == 0 {
		return "retimed at"
	}
	return fmt.Sprint("retimed at stage ", stage)
}

// watchRetiming makes a task with a provisional time rule commit whether it is retimed. A task that has run before
// without committing the flag is assumed to be retimed.
func (t *Task) watchRetiming(nodes []*plan.Node) {
	depends := func(n *plan.Node) bool {
		return t.cfg.Sub.TimeRule(n).Provisional && (n.HasWatermark() || n.Expires || t.cfg.Sub.Hop(n.Topic) != nil)
	}
	if !slices.ContainsFunc(nodes, depends) {
		return
	}
	stages, levels := 1, 1
	for _, n := range t.cfg.Sub.Sources {
		stages = max(stages, t.cfg.Sub.StageAt(n)+1)
	}
	if t.queues != nil {
		levels += len(t.queues.all)
	}
	hasRun := !t.fresh && (!t.resumed || t.StreamTime() != plan.NoTime)
	for stage := range stages {
		_, known := t.committedTimes[HashName(retimedName(stage))]
		committed := t.observed(retimedName(stage))
		if hasRun && !known {
			*committed = 0
		}
		t.retiming.stages = append(t.retiming.stages, retimedStage{committed, slices.Repeat([]bool{*committed != plan.NoTime}, levels)})
	}
}

// retimed reports whether a level of a stage is retimed.
func (r *retiming) retimed(stage, level int) bool {
	return stage < len(r.stages) && r.stages[stage].levels[level]
}

// note marks the running level of a stage as retimed. It reports whether the mark is new.
func (r *retiming) note(stage int) bool {
	if stage >= len(r.stages) || r.retimed(stage, r.level) {
		return false
	}
	*r.stages[stage].committed, r.stages[stage].levels[r.level] = 0, true
	return true
}

// retime marks the running level of a stage as retimed. Provisional clocks then follow the partition times of their
// inputs, as they would after a restart.
func (t *Task) retime(stage int) {
	if !t.retiming.note(stage) {
		return
	}
	t.instant.Retimed = true
	for _, in := range t.inputs {
		for _, c := range in.clocks {
			if c.Provisional && in.stage.number == stage && t.retiming.retimed(stage, 0) {
				c.Now = max(c.Now, in.time)
			}
		}
	}
}

// retimesNext reports whether the next record of an input is retimed. The order key of such a record may come from a
// source that does not advance the timers downstream of the input.
func (in *input) retimesNext() bool {
	switch {
	case in.ordered == nil:
		return false
	case len(in.buf) > 0:
		return in.ordered.run[in.done].Retimed
	}
	e := in.ordered.First(order.Always)
	return e != nil && e.Retimed
}
