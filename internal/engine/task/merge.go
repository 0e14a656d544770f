// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
)

// A merge chooses the next record in a task that has ordered inputs (see [orderedInput]) or timers (see [timerSet]).
//
// Each record has an order key, its position in the merge of all source partitions by event time. The merge takes the
// record with the lowest key, once no ordered input can deliver a lower one. A watermark is the promise of an ordered
// input that it will not.
//
// That rule alone would starve a record whose key is far ahead, such as one from a producer with a wrong clock. In a
// steady flow, lower keys are always waiting. So each record also has a seen time: when this instance first knew that
// it was on the broker. Once everything that was on the broker by then has arrived, records seen later cannot hold the
// record back.
type merge struct {
	ordered []*input
	stages  []*stage // the lowest first
	blocked bool     // a record waits for a watermark
	moved   bool     // see [Task.Moved]

	id         assign.TaskID
	inputs     *Inputs
	concurrent bool // the task has a concurrent operator
}

// A stage is a group of inputs that are merged together. A task has several stages only if its own output returns to it
// through ordered topics: see [plan.Sub.StageOf]. The records of a stage also wait for records of higher stages that
// have lower keys.
type stage struct {
	number  int
	timers  []*timer
	settled int64 // every record that can precede a record seen by this time has arrived
	horizon int64 // the latest seen time of those preceding records
}

// stageOf returns the stage with the given number, adding it if necessary.
func (m *merge) stageOf(number int) *stage {
	i, found := slices.BinarySearchFunc(m.stages, number, func(s *stage, number int) int { return s.number - number })
	if !found {
		m.stages = slices.Insert(m.stages, i, &stage{number: number, settled: math.MinInt64})
	}
	return m.stages[i]
}

// Waits reports whether the task needs watermarks to process its records.
func (t *Task) Waits() bool { return t.merge.blocked }

// Listens reports whether watermarks may give the task something to do, even if it has no record.
func (t *Task) Listens() bool {
	return slices.ContainsFunc(t.timers.all, func(x *timer) bool { return x.Origins != nil && x.due() != Never }) ||
		slices.ContainsFunc(t.sweeps.all, (*sweep).hasRows) || len(t.merge.ordered) > 0 && t.pauses.waits()
}

// Moved reports whether Run has done something since the last call that needs a commit, apart from processing records.
// An example is a timer that has fired.
func (t *Task) Moved() (moved bool) {
	moved, t.merge.moved = t.merge.moved, false
	return t.end.run != nil && t.marksMoved() || moved
}

// interrupted returns an ordered input of a stage that still has sorted records ready in input.buf, or nil.
func (m *merge) interrupted(s *stage, most int) (*input, int) {
	for _, in := range m.ordered {
		if in.stage == s && len(in.buf) > 0 {
			return in, min(most, len(in.buf)-in.done)
		}
	}
	return nil, 0
}

// requestMore makes the ordered inputs of a stage ask for more records.
func (m *merge) requestMore(s *stage) {
	for _, in := range m.ordered {
		in.ordered.starved = in.ordered.starved || in.stage == s
	}
}

// pickInStage picks the next input of a stage, or nil if no record may be processed yet.
func (m *merge) pickInStage(s *stage, most int) (*input, int, error) {
	seen := order.Always
	for _, in := range m.inputs.live {
		if in.stage == s {
			seen = min(seen, in.oldest())
		}
	}
	if seen == order.Always {
		return nil, 0, nil
	}
	if in, n, err := m.pickLowest(s, most, order.Always); in != nil || err != nil {
		return in, n, err
	}
	if seen > s.settled {
		s.settled, s.horizon = m.settledFor(s), m.inputs.lastSeen
	}
	if seen > s.settled {
		return nil, 0, nil
	}
	return m.pickLowest(s, most, s.horizon)
}

// oldest returns the earliest seen time of an input's waiting records, or [order.Always] if it has none.
func (in *input) oldest() int64 {
	switch {
	case in.ordered == nil && len(in.buf) > 0:
		return in.seen
	case in.ordered == nil:
		return order.Always
	case len(in.buf) > 0:
		return in.ordered.run[in.done].Seen
	}
	_, seen := in.ordered.Oldest()
	return seen
}

// headKey returns the order key and the seen time of an input's next record, or false if no record was seen by seenBy.
// An input that is not ordered must have been peeked at.
func (in *input) headKey(seenBy int64) (key order.Key, seen int64, ok bool) {
	var e *order.Entry
	switch {
	case in.ordered == nil && len(in.buf) > 0:
		return in.keyOf(max(in.time, in.at), in.buf[in.done].Offset), in.seen, in.seen <= seenBy
	case in.ordered == nil:
	case len(in.buf) > 0:
		e = &in.ordered.run[in.done]
	default:
		e = in.ordered.First(seenBy)
	}
	if e == nil {
		return key, 0, false
	}
	return e.Key, e.Seen, e.Seen <= seenBy
}

// pickLowest finds the lowest order key among the records seen by seenBy. It picks that record's input if the input
// belongs to s and the watermarks let the record pass.
func (m *merge) pickLowest(s *stage, most int, seenBy int64) (first *input, n int, err error) {
	lowest, second, seen := order.MaxKey, order.MaxKey, int64(0)
	for _, in := range m.inputs.live {
		switch key, at, ok := in.headKey(seenBy); {
		case !ok || !s.waitsFor(in):
		case key.Before(&lowest):
			first, lowest, second, seen = in, key, lowest, at
		default:
			second = order.Lower(second, key)
		}
	}
	if first == nil || first.stage != s {
		return nil, 0, nil
	}
	limit := m.limitOf(s, seen)
	switch {
	case limit.Before(&lowest):
		return nil, 0, nil
	case first.ordered != nil:
		err := m.beginRun(first, most, seenBy, second)
		return first, len(first.buf), err
	case first.extracts:
		return first, 1, nil
	}
	limit, rest := order.Lower(limit, second), first.buf[first.done:min(len(first.buf), first.done+most)]
	for n = 1; n < len(rest); n++ {
		if lowest = first.keyOf(max(lowest.Time, rest[n].Timestamp), rest[n].Offset); limit.Before(&lowest) {
			break
		}
	}
	return first, n, nil
}

// waitsFor reports whether the records of a stage must wait for records of an input that have lower keys.
func (s *stage) waitsFor(in *input) bool { return in.stage.number >= s.number }

// limitOf returns the highest order key that a stage may process, for a record with the given seen time.
func (m *merge) limitOf(s *stage, seen int64) order.Key {
	limit := order.MaxKey
	for _, in := range m.ordered {
		if s.waitsFor(in) {
			limit = order.Lower(limit, in.ordered.limit(seen))
		}
	}
	return limit
}

// hasPassed reports whether a stage has processed all records before an order key with the given seen time.
func (m *merge) hasPassed(s *stage, key order.Key, seen int64) bool {
	for _, in := range m.inputs.live {
		if head, _, ok := in.headKey(order.Always); s.waitsFor(in) && (ok && head.Before(&key) || !ok && in.ordered == nil && in.behind) {
			return false
		}
	}
	return !new(m.limitOf(s, seen)).Before(&key)
}

// settledFor returns the latest seen time at which a record of a stage is held back by no ordered input, whatever its
// key.
func (m *merge) settledFor(s *stage) int64 {
	settled := m.inputs.lastSeen
	for _, in := range m.ordered {
		if s.waitsFor(in) {
			settled = min(settled, in.ordered.watermark.Bound.Settled())
		}
	}
	return settled
}

// keyOf returns the order key of a record of an input that is not ordered.
func (in *input) keyOf(partitionTime, offset int64) order.Key {
	return sourceKey(in.order.First, in.place, in.partition, partitionTime, offset)
}

// sourceKey builds the order key of a source record. place is the topic's rank among the sources, and first is true for
// a table that is read before all other inputs.
func sourceKey(first bool, place, partition int32, partitionTime, offset int64) order.Key {
	if first {
		partitionTime = math.MinInt64
	}
	return order.Key{Time: partitionTime, Source: place, Partition: partition, Offset: offset}
}

// announceHeads makes the next commit include the time of each input's next record. Other tasks read these times from
// the offset metadata, and may be holding records back until they do.
func (m *merge) announceHeads(s *stage) {
	for _, in := range m.inputs.live {
		if key, _, ok := in.headKey(order.Always); ok && in.stage == s && in.ordered == nil && len(in.timers) > 0 && key.Time > in.announced {
			if in.announced, m.moved = key.Time, true; in.next.Offset < 0 {
				in.next.Offset = key.Offset
			}
		}
	}
}
