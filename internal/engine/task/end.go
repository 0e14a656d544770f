// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// An endState is the part of a task that follows a run to an end: see package ending.
type endState struct {
	run *ending.Run // nil: the input has no end
	// step is the current step of the run, and done is the last one whose operator has finished in this task. Both are
	// Reading until the owner calls Follow.
	step, done ending.Step
	finished   ending.Step            // like done, but from ending.Finishing on only, and committed
	marks      map[*input]ending.Mark // as of the last call of Moved
	awaited    bool                   // the marks have changed since the last commit
	byOwner    bool                   // there is no run, and the owner finishes the operators: see [Task.BeginFinishing]
}

// The names of the entries in the offset metadata.
const (
	finishedName = "finished"
	endDueName   = "due at the end"
)

func markName(run *ending.Run) string { return "end " + strconv.FormatInt(run.ID, 10) }

// Follow gives the task the latest state of its run. The owner calls it after Reach and Observe, with results that were
// computed for the same step.
func (t *Task) Follow(run *ending.Run) {
	if run.ID != t.end.run.ID {
		t.beginRun(run)
	}
	if t.end.run, t.end.step = run, run.Step; run.Step >= ending.Settling {
		t.sweeps.hurry()
	}
}

// beginRun applies the ends of a run to the inputs.
func (t *Task) beginRun(run *ending.Run) {
	t.end = endState{run: run, finished: t.end.finished, marks: map[*input]ending.Mark{}}
	for _, in := range t.inputs.all {
		t.bound(in)
	}
}

// bound sets the end of an input, unless the application's own tasks decide what the input gets.
func (t *Task) bound(in *input) {
	if run := t.end.run; run != nil && !in.internal && in.ordered == nil {
		in.endAt(run.EndOf(assign.Partition{Topic: in.topic, Num: in.partition}), run.Goal.Time)
	}
}

// checkNotFinished fails if an input has a record that did not come from finishing an operator upstream.
func (t *Task) checkNotFinished(in *input) error {
	if run := t.end.run; run != nil && run.Goal.Finish && (!in.end.bounded || in.end.offset == ending.Unbounded) {
		return nil
	}
	return fmt.Errorf("task %s: %w: topic %q has new records; %s", t.id, ending.ErrFinished, in.shownTopic, ending.Remedy)
}

// doStep finishes the operator of the current step. If that leaves the task unfinished, doStep is repeated after the
// chunks, and also after a crash.
func (t *Task) doStep() error {
	e := &t.end
	if n := t.cfg.Finishes.At(e.step); n != nil && e.step > e.finished && slices.Contains(t.cfg.Sub.Nodes, n) {
		t.placeResults(e.step)
		if err := t.clocks.finish(n); err != nil || t.chunks.pending {
			return err
		}
	}
	if e.done = e.step; e.step >= ending.Finishing {
		e.finished = max(e.finished, e.step)
	}
	return nil
}

// placeResults gives the results of a step their place in event-time order. Until time has ended, they follow the last
// record, because the results of timers are still to come.
func (t *Task) placeResults(step ending.Step) {
	n, key := t.cfg.Finishes.At(step), order.FinishKey(int(step), t.id.Partition)
	if n != nil && t.cfg.Finishes.TimeHasEnded(step) && t.order.cause.key != key {
		t.order.cause = cause{key: key, stage: t.cfg.Sub.StageAt(n)}
	}
}

// isEnding reports whether all input has been read. Wall-clock punctuations then stop, or the run might never settle.
// In a run that finishes, they continue while records wait for a retry.
func (t *Task) isEnding() bool {
	e := &t.end
	if e.step < ending.Settling && e.finished == 0 {
		return false
	}
	finishes := e.finished > 0 || e.run.Goal.Finish
	return !finishes || !slices.ContainsFunc(t.retries, func(r *retries) bool { return r.waiting.Load() > 0 })
}

// isSettled reports whether the task has nothing to do in the current step, unless it gets another record. That
// includes sweeps: whether a result of the next step meets an earlier row of a table must not depend on their timing.
func (t *Task) isSettled() bool {
	return t.isEnding() && t.end.done == t.end.step && !t.chunks.pending && !slices.ContainsFunc(t.sweeps.all, (*sweep).hasRows) &&
		!slices.ContainsFunc(t.timers.all, func(x *timer) bool { return x.due() <= x.reach.Time })
}

func (t *Task) markOf(in *input) ending.Mark {
	return ending.Mark{Ended: !t.chunks.pending && t.inputs.hasEnded(in), Step: t.end.done, Settled: t.isSettled()}
}

// marksMoved reports whether the marks have changed since the last call.
func (t *Task) marksMoved() (moved bool) {
	for _, in := range t.inputs.all {
		if m := t.markOf(in); m != t.end.marks[in] {
			t.end.marks[in], t.end.awaited, moved = m, true, true
		}
	}
	return moved
}

// EndAwaitsCommit reports whether the run waits for the task's next commit.
func (t *Task) EndAwaitsCommit() bool { return t.end.awaited || t.end.step >= ending.Settling }

// markEnd adds the entries of a run to the times that an input commits.
func (t *Task) markEnd(in *input, times map[string]int64) {
	if t.end.finished > 0 {
		times[finishedName] = int64(t.end.finished)
	}
	run := t.end.run
	if run == nil {
		return
	}
	t.end.marks[in], t.end.awaited = t.markOf(in), false
	times[markName(run)] = t.end.marks[in].Number()
	due := Never
	for _, x := range in.timers {
		if run.Goal.Finish && x.Origins == nil && !x.node.Expires {
			due = min(due, x.due())
		}
	}
	if due != Never {
		times[endDueName] = due
	}
}

// MarkOf returns the mark that offset metadata has for a run. The second result is the earliest due time of the input's
// timers that follow only their own partition, or Never. No other task waits for such a timer until time has ended.
func MarkOf(run *ending.Run, metadata string) (mark ending.Mark, due int64) {
	m, _ := decodeTimes(metadata)
	if due = namedTimes(m.observed).of(endDueName); due == plan.NoTime {
		due = Never
	}
	return ending.MarkOf(m.observed[HashName(markName(run))]), due
}
