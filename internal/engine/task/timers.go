// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// An operator whose watermark follows the instant (see [plan.TimeRule]) emits each result at its due time, after all
// earlier records and before all later ones. A result is due only once a source of the operator has reached that time.
// The task learns this from its own next record, or else from the progress of the other partitions (see [Task.Reach]).
// Until it knows either way, later records of its other inputs wait.

// A timer is an operator whose watermark follows the instant.
type timer struct {
	timed
	retiming *retiming
	level    int
	stage    *stage
	upstream []*plan.Node
	ran      int64 // the operator's time at the last run
	// reach is the latest reported progress of the sources. goal is the first report in which the timer was due.
	reach, goal order.Reach
}

// planTimers finds the timers among the operators.
func (t *Task) planTimers() {
	for _, h := range t.timed {
		if !h.Follows {
			continue
		}
		none := order.Reach{Time: plan.NoTime, Settled: math.MinInt64}
		x := &timer{timed: h, retiming: &t.retiming, level: t.level(h.node), stage: t.merge.stageOf(t.cfg.Sub.StageAt(h.node)), ran: -1, reach: none, goal: none}
		x.upstream = h.node.Upstream()
		x.stage.timers, t.merge.timers = append(x.stage.timers, x), append(t.merge.timers, x)
		t.merge.moved = t.merge.moved || t.blocksReaders(x) // the committed due time may be from another version of the program
	}
}

// blocksReaders reports whether the readers of an ordered topic wait for the results of a timer.
func (t *Task) blocksReaders(x *timer) bool { return slices.Contains(t.cfg.Sub.HopTimers(), x.node) }

// due returns the instant before which the operator has nothing to send, or Never.
func (x *timer) due() int64 {
	if x.Provisional && x.retiming.retimed(x.stage.number, x.level) {
		return Never
	}
	return plan.After(max(x.next(), x.ran+1), x.LagMs)
}

func (t *Task) dueKey(x *timer, due int64) order.Key {
	return order.DueKey(due, x.node.ID, t.id.Partition)
}

// Reach tells the task how far the source partitions of an operator have progressed.
func (t *Task) Reach(n *plan.Node, r order.Reach) {
	for _, x := range t.merge.timers {
		if x.node != n {
			continue
		}
		if x.reach = r; x.goal.Time < x.due() {
			x.goal = r
		}
	}
}

// Drained tells the task that it has processed all records that a source topic had on the broker at the seen time at.
// See [order.Bound].
func (t *Task) Drained(topic string, at int64) {
	if in := t.byTopic[topic]; in != nil {
		in.drained = at
	}
}

// nextTimer returns the timer of a stage that must run before the next record of in, which may be nil. If it returns no
// timer, held reports whether the record must wait anyway.
func (t *Task) nextTimer(s *stage, in *input) (_ *timer, held bool) {
	if len(s.timers) == 0 {
		return nil, false
	}
	before, seen := order.MaxKey, order.Always
	if in != nil {
		if in.awaitsCalls && t.Busy() {
			return nil, true
		}
		if before, seen, _ = t.headOf(in, order.Always); before.Time > t.trusted {
			return nil, false
		}
	}
	passes := order.Always // records seen by this time may pass all timers examined so far
	for x, key := t.timerAfter(s, order.MinKey); x != nil && key.Before(&before); x, key = t.timerAfter(s, key) {
		waits := t.level(x.node) > 0 && t.Busy() // earlier records have not reached the operator yet
		switch {
		case waits && in != nil && slices.Contains(in.timers, x): // see [orderingQueues.runTimers]
		case in != nil && t.hasLaterRecord(x, key.Time):
			if seen <= passes && !waits {
				return x, false
			}
			return nil, true
		case x.Origins == nil:
		case key.Time > x.reach.Time:
			passes = min(passes, x.reach.Settled)
		case !waits && key.Time <= x.goal.Time && x.goal.Seen <= passes && t.isDrained(x) && t.hasPassed(s, key, x.goal.Seen):
			return x, false
		default:
			return nil, in != nil
		}
	}
	return nil, in != nil && seen > passes
}

// mayOvertake reports whether the records of an input could overtake the results of a timer downstream of a concurrent
// operator. That is possible if the input does not advance the timer, but its records meet the timer's results or
// advance a stream time that the results depend on.
func (t *Task) mayOvertake(in *input, x *timer) bool {
	return t.level(x.node) > 0 && !in.feeds(x.node) && slices.ContainsFunc(t.cfg.Sub.Nodes, func(n *plan.Node) bool {
		return slices.Contains(n.Upstream(), x.node) && (in.feeds(n) || n.LooksUp != nil && in.feeds(n.LooksUp) || n.UsesStreamTime || n.Lookup != nil && n.Lookup.AsOf)
	})
}

// timerAfter returns the timer of a stage that is due first after a key, or nil.
func (t *Task) timerAfter(s *stage, after order.Key) (first *timer, lowest order.Key) {
	lowest = order.MaxKey
	for _, x := range s.timers {
		if key := t.dueKey(x, x.due()); key.Time != Never && after.Before(&key) && key.Before(&lowest) {
			first, lowest = x, key
		}
	}
	return first, lowest
}

// hasLaterRecord reports whether an input of a timer's operator has reached a time, or does with its next record.
func (t *Task) hasLaterRecord(x *timer, at int64) bool {
	for _, in := range t.live {
		if !slices.Contains(in.timers, x) || x.Provisional && in.retimesNext() {
			continue
		}
		if key, _, ok := t.headOf(in, order.Always); ok && at <= key.Time && key.Time <= t.trusted {
			return true
		}
	}
	return false
}

// isDrained reports whether no source of a timer's operator can still deliver a record that was sent before the seen
// time of the timer's goal.
func (t *Task) isDrained(x *timer) bool {
	return !slices.ContainsFunc(t.live, func(in *input) bool {
		return len(in.buf) == 0 && in.drained < x.goal.Seen && slices.Contains(in.timers, x)
	})
}

// runTimer makes an operator emit its next due results.
func (t *Task) runTimer(x *timer) error { return t.runTimerBy(x, t.runStoppable) }

func (t *Task) runTimerBy(x *timer, run func(*plan.Node, func() error) error) error {
	due := x.due()
	if key := t.dueKey(x, due); t.cause.key != key {
		t.cause = cause{key: key, stage: x.stage.number}
	}
	t.current = plan.Current{Partition: t.id.Partition}
	t.setInstant(plan.Instant{Time: due, Stage: x.stage.number})
	x.ran, t.merge.moved = due-x.LagMs, true
	err := run(x.node, func() error { return x.run(x.ran) })
	if invariant.Enabled {
		invariant.Check(err != nil || t.Unfinished() || t.failure != nil || x.next() > x.ran, "an operator has not emitted all due results")
	}
	return err
}

// dueBefore reports whether a timer may be due before the next record of an input, which has not been peeked at.
func (t *Task) dueBefore(in *input) bool {
	at := max(in.time, in.buf[in.done].Timestamp)
	if in.ordered != nil {
		at = in.ordered.run[in.done].Key.Time
	}
	for _, x := range in.stage.timers {
		if x.due() <= at {
			return true
		}
	}
	return false
}

// announceHeads arranges for the times of the next records to be committed. Other tasks may be holding a record back
// until they learn these times, just as this task is.
func (t *Task) announceHeads(s *stage) {
	for _, in := range t.live {
		if key, _, ok := t.headOf(in, order.Always); ok && in.stage == s && in.ordered == nil && len(in.timers) > 0 && key.Time > in.announced {
			if in.announced, t.merge.moved = key.Time, true; in.next.Offset < 0 {
				in.next.Offset = key.Offset
			}
		}
	}
}

// The names under which an input's announced time, and the time at which a timer is due, are committed.
const announcedName = "time of the next record"

func dueName(n *plan.Node) string { return "due " + n.Name }

// markTimers adds the announced time and the due times of timers, which other tasks need, to the times of a commit.
func (t *Task) markTimers(in *input, times map[string]int64) {
	if in.announced > in.time {
		times[announcedName] = in.announced
	}
	for _, x := range in.timers {
		if due := x.due(); due != Never && t.blocksReaders(x) {
			times[dueName(x.node)] = due
		}
	}
}

// A Timer is an operator whose results become due between records. It is for an owner that merges the inputs of several
// tasks itself.
type Timer struct {
	of   *timer
	task *Task
}

// Timers returns the task's timers.
func (t *Task) Timers() (all []Timer) {
	for _, x := range t.merge.timers {
		all = append(all, Timer{x, t})
	}
	return all
}

// Node returns the operator.
func (x Timer) Node() *plan.Node { return x.of.node }

// Key returns the order key of the next run. Its time is Never if no result is pending.
func (x Timer) Key() order.Key { return x.task.dueKey(x.of, x.of.due()) }

// Run sends the results that are due next.
func (x Timer) Run() error { return x.task.runTimer(x.of) }

// Reached returns the event time of an input, including the record that Peek has found. It is NoTime for a table that
// is read before all other inputs.
func (t *Task) Reached(topic string) int64 {
	in := t.byTopic[topic]
	if key, _, ok := t.headOf(in, order.Always); ok && key.Time <= t.trusted {
		return key.Time
	}
	return t.keyOf(in, in.time, 0).Time
}
