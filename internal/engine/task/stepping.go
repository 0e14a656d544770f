// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// The calls in this file are for an owner that runs all tasks of an application on one goroutine, as the test driver
// does. Such an owner merges the inputs and timers of all tasks itself, and so does not call [Task.Run].

// Peek returns the time by which the next offered record of a topic is merged with other inputs, or false if there is
// no record. beyond is the record that follows the offered ones, or nil.
func (t *Task) Peek(topic string, beyond *plan.Raw) (at int64, ok bool, err error) {
	in := t.inputs.byTopic[topic]
	in.beyond, in.isLast = beyond, beyond == nil
	defer func() { in.beyond = nil }()
	return t.path.peek(in)
}

// Take processes the record that Peek has found.
func (t *Task) Take(topic string) error {
	in := t.inputs.byTopic[topic]
	return unlessStopped(t.path.drain(in, in.done+1))
}

// Reached returns the event time of an input, including the record that Peek has found. It is NoTime for a table that
// is read before all other inputs.
func (t *Task) Reached(topic string) int64 {
	in := t.inputs.byTopic[topic]
	if key, _, ok := in.headKey(order.Always); ok && key.Time <= t.wall.trusted {
		return key.Time
	}
	return in.keyOf(in.time, 0).Time
}

// A Timer is an operator whose results become due between records.
type Timer struct {
	of  *timer
	set *timerSet
}

// Timers returns the task's timers.
func (t *Task) Timers() (all []Timer) {
	for _, x := range t.timers.all {
		all = append(all, Timer{x, &t.timers})
	}
	return all
}

// Node returns the operator.
func (x Timer) Node() *plan.Node { return x.of.node }

// Key returns the order key of the next run. Its time is Never if no result is pending.
func (x Timer) Key() order.Key { return x.of.key(x.of.due()) }

// Run sends the results that are due next.
func (x Timer) Run() error { return x.set.run(x.of) }

// Advance moves the event time of one operator without a record, and runs the operator's timers and punctuations that
// become due. Stream time moves too if the operator is a source, or has a timer or a punctuation.
func (t *Task) Advance(n *plan.Node, to int64) error { return t.clocks.advance(n, to) }

// BeginFinishing tells the task that no input follows. The owner then fires all timers and calls [Task.Finish].
func (t *Task) BeginFinishing() { t.end.byOwner = true }

// Finish makes one operator emit all results that wait for event time. Each stream-time punctuation that user code has
// scheduled runs once more, at its due time. Stream time does not move, so no row expires.
func (t *Task) Finish(n *plan.Node) error { return t.clocks.finish(n) }
