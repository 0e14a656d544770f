// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// An inputEnd is where an input ends in a run to an end: see end.go. When its next record is beyond the end, the input
// puts its batch aside. To the rest of the task it then looks like a partition that has no more records.
type inputEnd struct {
	bounded      bool
	offset, time int64 // each may be [ending.Unbounded]
	aside        *batchState
	records      int64 // processed since the last commit
}

// A batchState is the part of an input that holds its current batch.
type batchState struct {
	buf, fetched []plan.Raw
	done         int
}

// endAt sets the end of an input. The records that were beyond its earlier end are compared with the new one.
func (in *input) endAt(offset, time int64) {
	if b := in.end.aside; b != nil {
		in.buf, in.fetched, in.done, in.end.aside = b.buf, b.fetched, b.done, nil
	}
	in.end.bounded, in.end.offset, in.end.time = true, offset, time
}

// cut ends an input before its next record.
func (in *input) cut() {
	in.end.aside = &batchState{in.buf, in.fetched, in.done}
	in.buf, in.fetched, in.done, in.decoded = nil, nil, 0, false
}

// cutByTime ends an input before a record that proves that event time has reached the end. The results that are due
// by then belong before the end, so timers learn of that time as they would from the record.
func (in *input) cutByTime(trusted int64) {
	if in.cut(); in.at > trusted {
		return
	}
	in.announced = in.end.time
	for _, x := range in.timers {
		if x.Origins == nil && x.reach.Time < in.end.time {
			x.reach = order.Reach{Time: in.end.time, Seen: in.seen, Settled: order.Always}
			x.goal = x.reach
		}
	}
}

// endsByOffset reports whether the next record of an input is at or after its end offset.
func (in *input) endsByOffset() bool {
	return in.end.bounded && len(in.buf) > 0 && in.buf[in.done].Offset >= in.end.offset
}

// endsByTime reports whether the next record, which was peeked at, takes an input to its end time.
func (in *input) endsByTime() bool {
	return in.end.bounded && !in.order.First && max(in.time, in.at) >= in.end.time
}

// mayEnd reports whether the next record of an input must be peeked at, because it may be beyond the end.
func (in *input) mayEnd() bool {
	return in.end.bounded && in.end.time != ending.Unbounded || in.endsByOffset()
}

// beforeEnd shortens a run of records to those that are certain to be before the end. The first one is.
func (in *input) beforeEnd(run int) int {
	timed := in.end.time != ending.Unbounded && !in.order.First
	if timed && in.extracts {
		return 1
	}
	rest := in.buf[in.done+1 : in.done+run]
	if !timed && in.buf[in.done+run-1].Offset < in.end.offset {
		return run
	}
	if i := slices.IndexFunc(rest, func(r plan.Raw) bool { return r.Offset >= in.end.offset || timed && r.Timestamp >= in.end.time }); i >= 0 {
		return 1 + i
	}
	return run
}

// hasEnded reports whether an input has processed all records before its end.
func (ins *Inputs) hasEnded(in *input) bool {
	if in.end.aside != nil { // the readers of ordered topics wait only for timers with Origins
		return !slices.ContainsFunc(in.timers, func(x *timer) bool { return x.Origins == nil && x.due() <= in.announced })
	}
	if in.end.bounded && in.next.Offset >= in.end.offset {
		return true
	}
	return slices.ContainsFunc(ins.live, func(b *input) bool { return b.backlog && b.shownTopic == in.topic && b.end.aside != nil })
}
