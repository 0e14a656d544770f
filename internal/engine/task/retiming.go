// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// retiming has what a task knows of [plan.Instant.Retimed]. Each stage learns it for itself, since a higher one runs ahead by
// as much as the backlog is long. So does each level behind a concurrent step, in turn.
type retiming struct {
	stages []retimedStage // by number; nil: no rule of the task depends on that
	level  int            // that runs
}

type retimedStage struct {
	committed *int64 // NoTime until any level is retimed
	levels    []bool
}

// retimedName is the name under which a stage commits that.
func retimedName(stage int) string {
	if stage == 0 {
		return "retimed at"
	}
	return fmt.Sprint("retimed at stage ", stage)
}

// watchRetiming has a task with a provisional rule commit whether it is retimed. One that has run without doing so may be.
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
	if t.lines != nil {
		levels += len(t.lines.all)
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

// note makes the level that runs retimed in a stage. It reports whether that is new.
func (r *retiming) note(stage int) bool {
	if stage >= len(r.stages) || r.retimed(stage, r.level) {
		return false
	}
	*r.stages[stage].committed, r.stages[stage].levels[r.level] = 0, true
	return true
}

// retime makes the level that runs retimed in a stage. Clocks then go by the times of their inputs, as they would after a restart.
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

// retimesNext reports whether the next record of an input is retimed. Its key may be that of a source which does not move
// the timers behind the input.
func (in *input) retimesNext() bool {
	switch {
	case in.hop == nil:
		return false
	case len(in.buf) > 0:
		return in.hop.run[in.done].Retimed
	}
	e := in.hop.First(order.Always)
	return e != nil && e.Retimed
}
