// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/plan"
)

// A record whose timestamp is far ahead of both its neighbors in the partition is an outlier. Its timestamp is most
// likely wrong, and would make all following records late.
//
// An outlier is processed with its own timestamp. But it is merged with other inputs by the time of the following
// record, and event time advances only to that time. The last record of a partition is compared with the wall clock
// instead.

// outlierCheck is the state that an input needs to detect outliers.
type outlierCheck struct {
	checksOutliers bool
	decode         func(*plan.Raw, plan.PartitionTime) (int64, error) // the first source's decoder, without key checks and interceptors

	checkedTo int64 // the offset after the record that was checked last
	movesTo   int64 // the event time to which that record advances its partition
	ahead     int64 // the time of the last record that was ahead of the wall clock; 0: none

	beyond  *plan.Raw  // the record after the last one in input.buf, if the caller has supplied it
	isLast  bool       // no record follows the last one in buf
	carried []plan.Raw // a batch's last record, held for the next batch; with interceptors, the original too
	// The range of offsets without records that follows the carried record, as reported by Pass.
	gapFrom int64
	gapTo   Position
}

// jumps reports whether a record's time is far ahead of the partition time.
func (in *input) jumps(at int64) bool { return at-in.time > plan.MostAheadMs && in.checksOutliers }

// lacksNeighbor reports whether the outlier check of the next record must wait. It waits until the task's caller
// supplies the following record, or reports that there is none.
func (in *input) lacksNeighbor() bool {
	return in.done == len(in.buf)-1 && !in.isLast && in.beyond == nil && (in.readChain == nil || len(in.readChain.failures) == 0)
}

// carry ends a batch before its last record, and holds that record for the next batch.
func (in *input) carry() {
	in.carried = []plan.Raw{in.buf[in.done].Clone()}
	if in.readChain != nil {
		in.carried = append(in.carried, in.fetched[in.done].Clone())
	}
	in.buf, in.fetched, in.done, in.decoded, in.behind = nil, nil, 0, false, true
}

// prependCarried puts the carried record at the start of a new batch.
func (in *input) prependCarried() {
	if in.carried != nil {
		in.buf, in.fetched, in.carried = slices.Concat(in.carried[:1], in.buf), slices.Concat(in.carried[1:], in.fetched), nil
	}
}

// checkOutlier returns the time to which the next record of an input advances its partition. It is called if that
// record's time, the argument at, is far ahead of the partition time. For the argument trusted, see [wallClock].
func (in *input) checkOutlier(at, trusted int64) int64 {
	r := &in.buf[in.done]
	if in.checkedTo == r.Offset+1 {
		return in.movesTo
	}
	in.checkedTo, in.movesTo = r.Offset+1, at
	switch next := in.timeOfNext(at); {
	case next >= 0 && at-next > plan.MostAheadMs:
		in.movesTo = max(in.time, next)
	case next < 0 && at > trusted && (in.ahead == 0 || at-in.ahead > plan.MostAheadMs):
		in.movesTo, in.ahead = in.time, at
	}
	if in.movesTo == at && at <= trusted {
		in.ahead = 0
	}
	return in.movesTo
}

// timeOfNext returns the time of the record after the one being checked, or a negative number if there is none. The
// argument at is the time of the record being checked.
func (in *input) timeOfNext(at int64) (next int64) {
	r, behind := &in.buf[in.done], in.beyond
	if in.done+1 < len(in.buf) {
		behind = &in.buf[in.done+1]
	}
	switch {
	case behind == nil:
		return -1
	case !in.extracts:
		return behind.Timestamp
	}
	defer func() {
		if recover() != nil { // the error policy applies when that record is processed
			next = -1
		}
		_, _ = in.decode(r, in.partitionTime()) // decodes r again, because a source keeps the record that it decoded last
	}()
	next, err := in.decode(behind, plan.PartitionTime{Event: at, Stamp: r.Timestamp})
	if err != nil {
		return -1
	}
	return next
}

// maxBrokerAheadMs is how far a timestamp may be ahead of a broker's clock, with default settings.
const maxBrokerAheadMs = 60 * 60_000

// clampFutureTimestamps wraps the output of a sink downstream of an aggregate or a join. A result may inherit its
// timestamp from an outlier. If a broker would reject that timestamp, the wrapper replaces it with the wall-clock time.
// So it does when a run finishes, because punctuations then fire ahead of their time.
func (sk *sinks) clampFutureTimestamps(sink *plan.Node, out plan.Output) plan.Output {
	remembers := func(n *plan.Node) bool { return len(n.Stores) > 0 && !n.OwnState || n.OwnState && sk.end.run != nil }
	if sink.Internal || sk.wall.simulated || sk.sub.Hop(sink.Topic) != nil || !slices.ContainsFunc(sink.Upstream(), remembers) {
		return out
	}
	w := sk.order.watermark(sink)
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if timestamp > sk.wall.now+maxBrokerAheadMs && sk.wall.now > 0 && (w.Limit(timestamp) < timestamp || sk.end.step >= ending.Finishing) {
			timestamp = sk.wall.now
		}
		return out(key, value, timestamp, headers)
	}
}
