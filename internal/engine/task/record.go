// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// A recordPath passes the records of an input to its sources, the operators that decode them. Each operator calls the
// next one directly, so a record is processed when its source returns.
//
// Before a record, the path checks its timestamp and advances event time. After a record, it runs the punctuations and
// clocks that have become due. This is the innermost loop of the engine, and allocates nothing.
type recordPath struct {
	src   int   // index of the source that is processing the current record
	count int64 // records processed

	scope   *scope
	wall    *wallClock
	streams *streamClocks
	order   *eventOrder
	chunks  *chunker
	queues  *orderingQueues // may be nil
	trace   Trace           // may be nil
	watch   *stopwatch      // nil: records are not timed

	// For work that has become due, and for failures.
	caller *caller
	puncts *punctuator
	clocks *operatorClocks
	policy *errorPolicy
	drops  *DropCounts

	app          string // for traces
	id           assign.TaskID
	prefetchKeys [prefetchRecords][]byte // reused
}

// run processes up to run records of the picked input, and returns how many it processed.
func (rp *recordPath) run(in *input, run int) (n int, err error) {
	from, all := in.done, len(in.buf)
	if in.checksOutliers && run > 1 && from+run == all { // the last record needs the outlier check in peek first
		run--
	}
	if rp.watch != nil {
		err = rp.drainTimed(in, from+run)
	} else {
		err = rp.drain(in, from+run)
	}
	if in.buf == nil {
		return all - from, unlessStopped(err)
	}
	return in.done - from, unlessStopped(err)
}

// drain processes the records of an input before buf[n]. If the error policy tolerates a panic, drain continues with
// the record's next source, or with the next record.
func (rp *recordPath) drain(in *input, n int) error {
	rp.scope.current, rp.streams.running = in.current(nil), in.clock
	from := in.done
	var err error
	for in.done < n && err == nil {
		switch {
		case rp.queues != nil:
			err = rp.queues.process(in)
		case rp.trace == nil:
			err = rp.guarded(in, n)
		default:
			err = rp.traced(in)
		}
	}
	if in.ordered != nil {
		for i := from; i < in.done; i++ {
			in.ordered.cursor.Pass(&in.ordered.run[i])
		}
	} else if in.done > 0 {
		last := &in.buf[in.done-1]
		if in.next = (Position{last.Offset + 1, last.Epoch}); in.next.Offset == in.gapFrom {
			in.next = Position{in.gapTo.Offset, max(last.Epoch, in.gapTo.Epoch)}
		}
	}
	if in.done == len(in.buf) {
		in.buf, in.fetched, in.done = nil, nil, 0
	}
	rp.scope.current.Raw, rp.scope.current.Fetched = nil, nil
	return err
}

// guarded is the loop of drain. It recovers from a panic in an operator, and then returns.
func (rp *recordPath) guarded(in *input, n int) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = rp.policy.panicked(v)
			in.decoded = false
			rp.src++
		}
	}()
	for in.done < n {
		if in.done >= in.prefetched {
			rp.prefetch(in)
		}
		r := &in.buf[in.done]
		if rp.scope.current.Raw = r; rp.order.stamps {
			rp.order.noteCause(in, r, &rp.scope.current)
		}
		taken := false
		if in.fastPath != nil && rp.src == 0 && uint64(r.Timestamp) <= uint64(rp.wall.latest) && r.Timestamp < in.chunksAt && // and not negative
			r.Timestamp-in.time <= plan.MostAheadMs && rp.takesTimestamp(in, r.Timestamp) {
			var err error
			rp.scope.at.Enter(in.first)
			if taken, err = in.fastPath(r, &in.time, in.stream); err != nil {
				if err = rp.fastPathError(in.sources[0].node, err); err != nil {
					return err
				}
			}
		}
		if !taken {
			for ; rp.src < len(in.sources); rp.src++ {
				if err := rp.take(in, &in.sources[rp.src], r); err != nil {
					return err
				}
			}
			rp.src = 0
		}
		in.done++
		rp.count++
		if rp.chunks.pending {
			rp.chunks.then = func() error { return rp.clocks.runDelayed(in) }
			return errStopped
		}
		if c := in.clock; len(c.puncts.list) > 0 && c.puncts.due <= c.now {
			if err := rp.afterRecord(in, r, func() error { return rp.puncts.runDue(&c.puncts, c.now) }); err != nil {
				return err
			}
		}
		for _, c := range in.clocks {
			if !c.See(in.time) {
				continue
			}
			if err := rp.runClock(c, in, r); err != nil {
				return err
			}
		}
		if len(in.stage.timers) > 0 && in.done < len(in.buf) && rp.queues == nil && in.timerMayBeDue() {
			return errDue
		}
	}
	return nil
}

// takesTimestamp records the place of the next record in event-time order (see [eventOrder]). It reports whether event
// time may advance to the record's timestamp. It may not if the timestamp is ahead of that place, as can happen in a
// repartition topic with the results of a join.
func (rp *recordPath) takesTimestamp(in *input, timestamp int64) bool {
	rp.order.noteInstant(in, max(in.time, timestamp), false)
	return in.ordered == nil && !in.ownerOrders || in.watermark.Limit(timestamp) == timestamp
}

// fastPathError handles an error from input.fastPath, which decodes and forwards a record in one call.
func (rp *recordPath) fastPathError(n *plan.Node, err error) error {
	if e, ok := errors.AsType[*plan.DecodeError](err); ok {
		_, err = rp.policy.failed(n, plan.Decoding, 0, e.Err)
		return err
	}
	return rp.policy.asRecordError(err)
}

// take runs a record through one source: it decodes the record, advances time, and forwards the record.
func (rp *recordPath) take(in *input, s *source, r *plan.Raw) error {
	ts := in.head
	if !in.decoded {
		rp.scope.at.Resume(int32(s.node.ID))
		var err error
		if ts, err = s.in.Decode(r, in.partitionTime()); err != nil {
			_, err = rp.policy.failed(s.node, plan.Decoding, 0, err)
			return err
		}
	}
	in.decoded = false
	if ts < 0 {
		return rp.invalidTime(s.node, ts)
	}
	if ts > plan.LastTime {
		_, err := rp.policy.failed(s.node, plan.Decoding, 0, plan.CheckTime(ts))
		return err
	}
	if ts > rp.wall.latest && !s.node.Internal { // records of a repartition topic were checked at their source
		_, err := rp.policy.failed(s.node, plan.Decoding, 0, fmt.Errorf("its time, %s, is more than %s ahead of the clock",
			time.UnixMilli(ts).UTC().Format(time.RFC3339), time.Duration(rp.wall.maxAhead)*time.Millisecond))
		return err
	}
	at := ts // the time to which the record advances event time
	if in.jumps(ts) && !in.ownerOrders {
		at = in.checkOutlier(ts, rp.wall.trusted)
	}
	if rp.order.noteInstant(in, max(in.time, at), at != ts); in.ordered != nil || in.ownerOrders {
		at = in.watermark.Limit(at)
	}
	if at >= in.chunksAt && rp.src == 0 {
		return rp.chunks.stopBefore(in, ts, at)
	}
	if at >= max(in.time, 0) {
		in.time, in.stamp, *in.stream = at, r.Timestamp, max(*in.stream, at)
	}
	rp.scope.at.Enter(int32(s.node.ID))
	if err := s.in.Run(); err != nil {
		return rp.policy.asRecordError(err)
	}
	return nil
}

// invalidTime handles a negative timestamp. It fails like Kafka's FailOnInvalidTimestamp, unless the source drops such
// records.
func (rp *recordPath) invalidTime(n *plan.Node, ts int64) error {
	if n.Extracts && ts == plan.Timeless {
		return nil
	}
	if n.SkipInvalid || n.Extracts {
		rp.drops.add(n, "negative timestamp", 1)
		rp.scope.explain(n, plan.Dropped, "negative timestamp")
		return nil
	}
	_, err := rp.policy.failed(n, plan.Decoding, 0, plan.CheckTime(ts))
	return err
}

// afterRecord runs work that a record has made due, with no current record set.
func (rp *recordPath) afterRecord(in *input, r *plan.Raw, run func() error) error {
	rp.scope.leaveRecord()
	err := run()
	rp.scope.current = in.current(r)
	return err
}

// runClock runs the due work of a clock after a record of the input that advances the clock.
func (rp *recordPath) runClock(c *plan.Clock, in *input, r *plan.Raw) error {
	return rp.afterRecord(in, r, func() error {
		return rp.caller.run(c.Node, func() error { return c.Run(c.Now) })
	})
}
