// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// Concurrent operators divide a task into levels, which are connected by queues of entries (see [orderingQueues]). Each
// level has its own stream time, taken from the last entry that reached it. Otherwise a timer downstream of a
// concurrent operator would fire while earlier records still wait. A tick is an entry that carries only a time.

// process processes the next record of an input, and then queues a tick with the input's time.
func (l *orderingQueues) process(in *input) (err error) {
	for at := in.done; in.done == at && err == nil; {
		if l.path.trace == nil {
			err = l.path.guarded(in, at+1)
		} else {
			err = l.path.traced(in)
		}
	}
	if err != nil {
		return err
	}
	return l.tick(0, in, in.time)
}

// tick sends an entry that tells the next level that an input has reached a time.
func (l *orderingQueues) tick(from int, in *input, partitionTime int64) error {
	if from >= l.timed {
		return nil
	}
	e := l.spare.Get()
	e.to, e.in, e.partitionTime, e.current.Partition = from+1, in, partitionTime, l.scope.partition
	e.stream, e.streamTime = in.clock, in.clock.now
	e.cause, e.instant = l.order.laterCause(), *l.order.instant
	return l.send(e, from)
}

// runTick runs the punctuations and clocks that a tick makes due at its level.
func (l *orderingQueues) runTick(tick *entry) error {
	if err := l.puncts.runDue(&tick.stream.levels[tick.to-1].puncts, tick.stream.now); err != nil {
		return err
	}
	for _, c := range tick.in.later {
		if l.levels[c.Node] != tick.to || !c.See(tick.partitionTime) {
			continue
		}
		if err := l.caller.run(c.Node, func() error { return c.Run(c.Now) }); err != nil {
			return err
		}
	}
	return l.tick(tick.to, tick.in, tick.partitionTime)
}

// runTimers runs the timers of a level that are due before an entry that has just reached the level. Level 0 could not
// know that they were due, because the records that set them were still queued.
func (l *orderingQueues) runTimers(e *entry) (err error) {
	q := &e.stream.levels[e.to-1]
	if len(l.timers.all) == 0 || l.wall.simulated { // the test driver runs the timers itself
		return nil
	}
	e.stream.now = q.delivered
	current, cause, instant, before := l.scope.current, l.order.cause, *l.order.instant, order.Key{Time: l.order.instant.Time}
	if instant.Time != plan.NoTime && (l.order.stamps || current.Raw == nil && e.held != nil && cause.key.Time == instant.Time) {
		before = cause.key
	}
	for s, after := l.merge.stageOf(cause.stage), order.MinKey; err == nil; {
		x, key := l.timers.after(s, after)
		if x == nil || !key.Before(&before) {
			break
		}
		fed := e.held == nil && slices.Contains(e.in.timers, x) || l.levels[e.node] < e.to && slices.Contains(x.upstream, e.node)
		if after = key; fed && l.levels[x.node] == e.to {
			err = l.timers.runBy(x, l.caller.run)
		}
	}
	l.scope.current, l.order.cause, *l.order.instant = current, cause, instant
	e.stream.now, q.delivered = e.streamTime, max(q.delivered, e.streamTime)
	return err
}

// atLevel wraps a wall-clock punctuation so that it sees the stream time of a level.
func (l *orderingQueues) atLevel(level int, fn func(int64) error) func(int64) error {
	return func(at int64) error {
		c := l.streams.running
		defer func(was int64) { c.now = was }(c.now)
		c.now = c.levels[level-1].now
		return fn(at)
	}
}
