// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// operatorClocks advances the event time of operators that no record reaches. A window, for example, must close even if
// a filter before it drops all records, or if the input is idle.
type operatorClocks struct {
	timed []timed       // in graph order
	all   []*plan.Clock // in graph order; the inputs advance them after each record
	// atFinish holds the functions that were passed to AtFinish of [plan.Env].
	atFinish []hook

	sub     *plan.Sub
	scope   *scope
	streams *streamClocks
	order   *eventOrder
	inputs  *Inputs
	caller  *caller
	chunks  *chunker
	puncts  *punctuator
	timers  *timerSet
	queues  *orderingQueues // may be nil
}

// A timed is an operator that wants to be called when event time advances without a record: see AtTime of [plan.Env].
type timed struct {
	node *plan.Node
	next func() int64
	run  func(now int64) error
	plan.Watermark
}

// attach makes an input advance the clocks and timers of the operators downstream of its sources.
func (ck *operatorClocks) attach(in *input) {
	in.clocks, in.later = nil, nil
	in.timers = slices.DeleteFunc(slices.Clone(ck.timers.all), func(x *timer) bool { return x.stage != in.stage || !in.feeds(x.node) })
	in.awaitsCalls = slices.ContainsFunc(in.stage.timers, func(x *timer) bool { return ck.timers.mayOvertake(in, x) })
	for _, c := range ck.all {
		if in.feeds(c.Node) && in.stage.number == ck.sub.StageAt(c.Node) {
			if c.LagMs == 0 && !c.Follows || c.Provisional && ck.order.retiming.retimed(in.stage.number, ck.queues.level(c.Node)) {
				c.Now = max(c.Now, in.time)
			}
			if ck.queues.level(c.Node) > 0 {
				in.later = append(in.later, c)
			} else {
				in.clocks = append(in.clocks, c)
			}
		}
	}
}

// advanceAll moves stream time without a record.
func (ck *operatorClocks) advanceAll(to int64) error {
	ck.scope.leaveRecord()
	for _, c := range ck.streams.all {
		c.now = max(c.now, to)
	}
	*ck.order.instant = plan.Instant{Time: ck.streams.highest()}
	ck.chunks.begin()
	return ck.runTimed(ck.timed)
}

// runTimed passes the stream time to the given operators, and then runs the due punctuations.
func (ck *operatorClocks) runTimed(steps []timed) error {
	for i, h := range steps {
		if err := ck.chunks.runStoppable(h.node, func() error { return h.run(h.Limit(ck.streams.running.now)) }); err != nil {
			return err
		}
		if ck.chunks.pending {
			ck.chunks.idle, ck.chunks.then = true, func() error { return ck.runTimed(steps[i+1:]) }
			return nil
		}
	}
	if err := ck.puncts.runStreams(); err != nil || ck.queues == nil {
		return err
	}
	for _, in := range ck.inputs.all {
		if err := ck.queues.tick(0, in, in.time); err != nil {
			return err
		}
	}
	return nil
}

// runDelayed runs the punctuations and clocks that have waited for the chunks after a record (see [chunker]). of is the
// record's input, or nil if that is unknown.
func (ck *operatorClocks) runDelayed(of *input) error {
	if err := ck.puncts.runStreams(); err != nil {
		return err
	}
	for _, in := range ck.inputs.all {
		for _, c := range in.clocks {
			if c.Follows && in != of { // the current instant comes from another input
				continue
			}
			if err := ck.caller.run(c.Node, func() error { return c.Ring(in.time) }); err != nil {
				return err
			}
		}
	}
	return nil
}
