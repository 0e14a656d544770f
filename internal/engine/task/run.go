// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"

	"github.com/millrace/millrace/internal/plan"
)

// Run processes up to limit records, always from the input whose next record is the oldest. now is the wall-clock time
// in ms since the Unix epoch.
//
// Run returns n < limit in these cases:
//
//   - An input that may have more records has run empty. The task needs another batch, or waits until [Task.NextRun].
//   - The task waits for the calls of a concurrent operator: see [Task.Collect].
//   - The task is [Task.Unfinished].
func (t *Task) Run(now int64, limit int) (n int, err error) {
	t.wall.set(now)
	t.updateTracer()
	t.picker.heads = t.picker.heads[:0]
	for _, in := range t.merge.ordered {
		if t.held != 0 { // the owner will inspect the offered records again
			break
		}
		if err := t.merge.bufferOffered(in); err != nil {
			return 0, err
		}
	}
	if t.end.done < t.end.step && !t.blocked() {
		if err := t.doStep(); err != nil {
			return 0, err
		}
	}
	most := limit
	if t.queues != nil {
		most = 1 // any record may fill a concurrent operator
	}
	for n < limit && !t.blocked() && t.held == 0 {
		in, run, err := t.picker.pick(now, min(most, limit-n))
		switch {
		case err != nil:
			return n, err
		case in == nil && run == 0:
			return n, errors.Join(t.sweeps.runDue(), t.pauseIfDue())
		case in == nil:
			limit -= run
			continue
		case t.end.finished > 0:
			if err := t.checkNotFinished(in); err != nil {
				return n, err
			}
		}
		if in.end.bounded {
			run = in.beforeEnd(run)
		}
		t.pauses.activeAt = t.wall.now
		done, err := t.path.run(in, run)
		in.end.records += int64(done)
		if n += done; err != nil || in.buf == nil && in.ordered == nil { // the owner may have another batch of this input
			return n, err
		}
	}
	return n, nil
}

// NextRun returns when the task stops waiting for an input, in ms since the Unix epoch. It returns [Never] if the task
// does not wait, or waits without a deadline because the broker has more records.
func (t *Task) NextRun() int64 {
	if t.held != 0 {
		return t.held
	}
	next := Never
	if at := t.pauses.dueAt(); at > t.wall.now {
		next = at
	}
	for _, in := range t.inputs.all {
		if in.deadline > t.wall.now {
			next = min(next, in.deadline)
		}
	}
	return next
}

// Process processes a batch of one topic in order, ignoring the task's other topics. On failure it returns a
// *[RecordError], and the records before the failed one are processed. If the task becomes unfinished, the rest of the
// batch is left to Run.
func (t *Task) Process(topic string, batch []plan.Raw) error {
	if err := t.Offer(topic, batch); err != nil {
		return err
	}
	t.updateTracer()
	in, err := t.inputs.byTopic[topic], errDue
	for errors.Is(err, errDue) {
		err = t.path.drain(in, len(in.buf))
	}
	return unlessStopped(err)
}

// Confirm reports that a topic is idle: at the wall-clock time now, the broker's log ended at the task's position.
//
// Once all inputs have been idle for [Config].SourceIdleness, stream time advances by the elapsed time. A gap of more
// than ConfirmEvery between two confirmations does not count, because the broker may have been unreachable.
func (t *Task) Confirm(now int64, topic string) (moved bool, err error) {
	t.wall.set(now)
	t.updateTracer()
	if t.blocked() {
		return false, nil
	}
	to, ok := t.inputs.confirm(now, topic, t.StreamTime())
	if !ok {
		return false, nil
	}
	return true, t.clocks.advanceAll(to)
}

// Hold stops the task from processing records until Hold(0) is called. The argument is a wall-clock time, which NextRun
// returns meanwhile. A task is held while the schemas of an offered batch cannot be fetched.
func (t *Task) Hold(until int64) { t.held = until }

// Held returns the time given to Hold.
func (t *Task) Held() int64 { return t.held }

// blocked reports whether input and punctuations have to wait for Continue, Collect or Seal.
func (t *Task) blocked() bool {
	return t.chunks.pending || t.queues != nil && (t.sealing || t.queues.full(0) || t.WantsCommit())
}
