// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A record is retimed if an operator has given it a timestamp of the operator's own choice (see
// [plan.Instant.Retimed]). From the first such record on, operators downstream cannot assume that timestamps follow the
// order of the sources. A [plan.TimeRule] that makes this assumption is called provisional.
//
// retiming holds the flags that say whether this has happened. Some parts of a task see records later than others, so
// there is one flag for each [stage] and each level (see [orderingQueues]).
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

// watch makes a task with a provisional time rule commit whether it is retimed. A task that has run before
// without committing the flag is assumed to be retimed.
func (r *retiming) watch(sub *plan.Sub, saved *savedTimes, levels int, streamTime int64) {
	depends := func(n *plan.Node) bool {
		return sub.TimeRule(n).Provisional && (n.HasWatermark() || n.Expires || sub.Hop(n.Topic) != nil)
	}
	if !slices.ContainsFunc(sub.Nodes, depends) {
		return
	}
	stages := 1
	for _, n := range sub.Sources {
		stages = max(stages, sub.StageAt(n)+1)
	}
	hasRun := !saved.fresh && (!saved.resumed || streamTime != plan.NoTime)
	for stage := range stages {
		_, known := saved.committed[HashName(retimedName(stage))]
		committed := saved.observed(retimedName(stage))
		if hasRun && !known {
			*committed = 0
		}
		r.stages = append(r.stages, retimedStage{committed, slices.Repeat([]bool{*committed != plan.NoTime}, levels)})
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
func (eo *eventOrder) retime(stage int) {
	if !eo.retiming.note(stage) {
		return
	}
	eo.instant.Retimed = true
	for _, in := range eo.inputs.all {
		for _, c := range in.clocks {
			if c.Provisional && in.stage.number == stage && eo.retiming.retimed(stage, 0) {
				c.Now = max(c.Now, in.time)
			}
		}
	}
}

// retimesNext reports whether the next record of an input is retimed. Such a record is no proof that a timer is due:
// its place in event-time order may come from a source that does not advance the timer.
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
