// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A timerSet runs the operators whose results are due at a point in event time, such as windows that close. Each result
// is emitted after all earlier records and before all later ones. Records and timers are compared by their order keys:
// see [merge].
//
// A result is due only once a source of the operator has reached its time. The task learns this from its own next
// record, or else from the progress of the other partitions (see [Task.Reach]). Until it knows either way, later
// records of its other inputs wait.
type timerSet struct {
	all []*timer // of all stages

	sub       *plan.Sub
	partition int32
	scope     *scope
	wall      *wallClock
	order     *eventOrder
	inputs    *Inputs
	merge     *merge
	chunks    *chunker
	queues    *orderingQueues // may be nil
	policy    *errorPolicy    // for an invariant
}

// A timer is one such operator. Its event time follows the task's instant: see [eventOrder] and [plan.TimeRule].
type timer struct {
	timed
	retiming  *retiming
	partition int32
	level     int
	stage     *stage
	upstream  []*plan.Node
	ran       int64 // the operator's time at the last run
	// The field reach is the latest report of the sources' progress, and goal is the first in which the timer was due.
	reach, goal order.Reach
}

// find finds the timers among the operators.
func (ts *timerSet) find(operators []timed) {
	for _, h := range operators {
		if !h.Follows {
			continue
		}
		none := order.Reach{Time: plan.NoTime, Settled: math.MinInt64}
		x := &timer{
			timed: h, retiming: &ts.order.retiming, partition: ts.partition, level: ts.queues.level(h.node),
			stage: ts.merge.stageOf(ts.sub.StageAt(h.node)), ran: -1, reach: none, goal: none,
		}
		x.upstream = h.node.Upstream()
		x.stage.timers, ts.all = append(x.stage.timers, x), append(ts.all, x)
		ts.merge.moved = ts.merge.moved || ts.blocksReaders(x) // the committed due time may be from another version of the program
	}
}

// blocksReaders reports whether the readers of an ordered topic wait for the results of a timer.
func (ts *timerSet) blocksReaders(x *timer) bool { return slices.Contains(ts.sub.HopTimers(), x.node) }

// due returns the instant before which the operator has nothing to send, or Never.
func (x *timer) due() int64 {
	if x.Provisional && x.retiming.retimed(x.stage.number, x.level) {
		return Never
	}
	return plan.After(max(x.next(), x.ran+1), x.LagMs)
}

// key returns the order key at which the timer runs if it is due at the given time.
func (x *timer) key(due int64) order.Key {
	return order.DueKey(due, x.node.ID, x.partition)
}

// Reach tells the task how far the source partitions of an operator have progressed.
func (t *Task) Reach(n *plan.Node, r order.Reach) {
	for _, x := range t.timers.all {
		if x.node != n {
			continue
		}
		if x.reach = r; x.goal.Time < x.due() {
			x.goal = r
		}
	}
}

// Drained tells the task that it has processed all records that a source topic had on the broker at the given time.
// That time is a seen time: see [order.Bound].
func (t *Task) Drained(topic string, at int64) {
	if in := t.inputs.byTopic[topic]; in != nil {
		in.drained = at
	}
}

// next returns the timer of a stage that must run before the next record of the given input, which may be nil. If it
// returns no timer, the second result reports whether the record must wait anyway.
func (ts *timerSet) next(s *stage, in *input) (_ *timer, held bool) {
	if len(s.timers) == 0 {
		return nil, false
	}
	before, seen := order.MaxKey, order.Always
	if in != nil {
		if in.awaitsCalls && ts.queues.busy() {
			return nil, true
		}
		if before, seen, _ = in.headKey(order.Always); !ts.wall.trusts(&before) {
			return nil, false
		}
	}
	passes := order.Always // records seen by this time may pass all timers examined so far
	for x, key := ts.after(s, order.MinKey); x != nil && key.Before(&before); x, key = ts.after(s, key) {
		waits := ts.queues.level(x.node) > 0 && ts.queues.busy() // earlier records have not reached the operator yet
		switch {
		case waits && in != nil && slices.Contains(in.timers, x): // see [orderingQueues.runTimers]
		case in != nil && ts.hasLaterRecord(x, key.Time):
			if seen <= passes && !waits {
				return x, false
			}
			return nil, true
		case x.Origins == nil && x.reach.Time == plan.NoTime: // it has a reach only at the end of its input
		case key.Time > x.reach.Time:
			passes = min(passes, x.reach.Settled)
		case !waits && key.Time <= x.goal.Time && x.goal.Seen <= passes && ts.isDrained(x) && ts.merge.hasPassed(s, key, x.goal.Seen):
			return x, false
		default:
			return nil, in != nil
		}
	}
	return nil, in != nil && seen > passes
}

// mayOvertake reports whether the records of an input could overtake the results of a timer. That takes three things:
//
//   - The timer is downstream of a concurrent operator.
//   - The input does not advance the timer.
//   - The input's records meet the timer's results, or advance a stream time that the results depend on.
func (ts *timerSet) mayOvertake(in *input, x *timer) bool {
	return ts.queues.level(x.node) > 0 && !in.feeds(x.node) && slices.ContainsFunc(ts.sub.Nodes, func(n *plan.Node) bool {
		return slices.Contains(n.Upstream(), x.node) && (in.feeds(n) || n.LooksUp != nil && in.feeds(n.LooksUp) || n.UsesStreamTime || n.Lookup != nil && n.Lookup.AsOf)
	})
}

// after returns the timer of a stage that is due first after a key, or nil.
func (ts *timerSet) after(s *stage, after order.Key) (first *timer, lowest order.Key) {
	lowest = order.MaxKey
	for _, x := range s.timers {
		if key := x.key(x.due()); key.Time != Never && after.Before(&key) && key.Before(&lowest) {
			first, lowest = x, key
		}
	}
	return first, lowest
}

// hasLaterRecord reports whether an input of a timer's operator has reached a time, or does with its next record.
func (ts *timerSet) hasLaterRecord(x *timer, at int64) bool {
	for _, in := range ts.inputs.live {
		if !slices.Contains(in.timers, x) || x.Provisional && in.retimesNext() {
			continue
		}
		if key, _, ok := in.headKey(order.Always); ok && at <= key.Time && ts.wall.trusts(&key) {
			return true
		}
	}
	return false
}

// isDrained reports whether the timer's inputs in this task have delivered all records that were on the broker when
// x.goal was reported.
func (ts *timerSet) isDrained(x *timer) bool {
	return !slices.ContainsFunc(ts.inputs.live, func(in *input) bool {
		return len(in.buf) == 0 && in.drained < x.goal.Seen && slices.Contains(in.timers, x)
	})
}

// run makes an operator emit its next due results.
func (ts *timerSet) run(x *timer) error { return ts.runBy(x, ts.chunks.runStoppable) }

// runBy is like run, with a choice of the function that calls the operator.
func (ts *timerSet) runBy(x *timer, run func(*plan.Node, func() error) error) error {
	due := x.due()
	if key := x.key(due); ts.order.cause.key != key {
		ts.order.cause = cause{key: key, stage: x.stage.number}
	}
	ts.scope.leaveRecord()
	ts.order.setInstant(plan.Instant{Time: due, Stage: x.stage.number})
	x.ran, ts.merge.moved = due-x.LagMs, true
	err := run(x.node, func() error { return x.run(x.ran) })
	if invariant.Enabled {
		invariant.Check(err != nil || ts.chunks.pending || ts.policy.skipped != nil || x.next() > x.ran, "an operator has not emitted all due results")
	}
	return err
}

// timerMayBeDue reports whether a timer may be due before the next record of an input, which has not been peeked at.
func (in *input) timerMayBeDue() bool {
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

// announcedName is the name under which input.announced is committed. dueName names the due time of a timer.
const announcedName = "time of the next record"

func dueName(n *plan.Node) string { return "due " + n.Name }

// mark adds the announced time and the due times of timers, which other tasks need, to the times of a commit.
func (ts *timerSet) mark(in *input, times map[string]int64) {
	if in.announced > in.time {
		times[announcedName] = in.announced
	}
	for _, x := range in.timers {
		if due := x.due(); due != Never && ts.blocksReaders(x) {
			times[dueName(x.node)] = due
		}
	}
}
