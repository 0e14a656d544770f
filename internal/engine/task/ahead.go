// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A record that is far ahead of both its neighbors in its partition has a wrong date, most likely. It is processed with its
// timestamp, but takes the place of the record behind it in the merge, and moves time only as far as that one does. The last
// record of a partition is compared with the clock.

// screening is an input's part in that.
type screening struct {
	screens bool
	decode  func(*plan.Raw, plan.PartitionTime) (int64, error) // of the first source, without its checks

	judged  int64 // the offset behind the record that was judged last
	movesTo int64 // the time that it moves its partition to
	ahead   int64 // the time of the last record that was ahead of the clock; 0: none

	beyond  *plan.Raw  // follows the last record of buf, if the owner has told
	isLast  bool       // else: none does
	carried []plan.Raw // the last record of a batch, which waits for the next one; as fetched too, if interceptors read it
	// The offsets behind that record that have none, as Pass has told.
	gapFrom int64
	gapTo   Position
}

// jumps reports whether a record's time is far ahead of its partition.
func (in *input) jumps(at int64) bool { return at-in.time > plan.MostAheadMs && in.screens }

// lacksNeighbor reports whether the next record can't be judged before the owner has said what follows it.
func (in *input) lacksNeighbor() bool {
	return in.done == len(in.buf)-1 && !in.isLast && in.beyond == nil && (in.reading == nil || len(in.reading.failures) == 0)
}

// carry ends a batch before its last record.
func (in *input) carry() {
	in.carried = []plan.Raw{in.buf[in.done].Clone()}
	if in.reading != nil {
		in.carried = append(in.carried, in.fetched[in.done].Clone())
	}
	in.buf, in.fetched, in.done, in.decoded, in.behind = nil, nil, 0, false, true
}

// prependCarried puts the record that was carried before a new batch.
func (in *input) prependCarried() {
	if in.carried != nil {
		in.buf, in.fetched, in.carried = slices.Concat(in.carried[:1], in.buf), slices.Concat(in.carried[1:], in.fetched), nil
	}
}

// judge returns the time to which the next record of an input moves its partition, if its own time jumps.
func (t *Task) judge(in *input, at int64) int64 {
	r := &in.buf[in.done]
	if in.judged == r.Offset+1 {
		return in.movesTo
	}
	in.judged, in.movesTo = r.Offset+1, at
	switch next := t.timeOfNext(in, at); {
	case next >= 0 && at-next > plan.MostAheadMs:
		in.movesTo = max(in.time, next)
	case next < 0 && at > t.trusted && (in.ahead == 0 || at-in.ahead > plan.MostAheadMs):
		in.movesTo, in.ahead = in.time, at
	}
	if in.movesTo == at && at <= t.trusted {
		in.ahead = 0
	}
	return in.movesTo
}

// timeOfNext returns the time of the record behind the next one, which has the time at. It is negative if there is none.
func (t *Task) timeOfNext(in *input, at int64) (next int64) {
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
		if recover() != nil { // it meets the policy in its turn
			next = -1
		}
		_, _ = in.decode(r, in.partitionTime()) // the source holds the record that it has decoded last, and this one has not failed
	}()
	next, err := in.decode(behind, plan.PartitionTime{Event: at, Stamp: r.Timestamp})
	if err != nil {
		return -1
	}
	return next
}

// mostAfterMs is how far ahead of their clocks brokers take timestamps, by default.
const mostAfterMs = 60 * 60_000

// redating returns a way that gives the time of day to the results of aggregates and joins which have their timestamp from a
// record that is dated ahead, if a broker would refuse that.
func (t *Task) redating(sink *plan.Node, out plan.Output) plan.Output {
	remembers := func(n *plan.Node) bool { return len(n.Stores) > 0 && !n.OwnState }
	if sink.Internal || t.cfg.Instant != nil || t.cfg.Sub.Hop(sink.Topic) != nil || !slices.ContainsFunc(sink.Upstream(), remembers) {
		return out
	}
	w := env{t}.Watermark(sink)
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if timestamp > t.now+mostAfterMs && t.now > 0 && w.Limit(timestamp) < timestamp {
			timestamp = t.now
		}
		return out(key, value, timestamp, headers)
	}
}
