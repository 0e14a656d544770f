// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
)

// A task with ordered inputs or timers takes the record with the lowest order key of all inputs, once no ordered input
// can deliver a lower key. If the task is part of a loop, each stage does this separately: see [plan.Sub.StageOf].
//
// That rule alone would starve a record whose key is far ahead, such as one from a producer with a wrong clock, because
// in a steady flow lower keys are always waiting. So once everything that was on the broker at the record's seen time
// has arrived, records seen later cannot hold it back.

// merge is the state of the merge by order key.
type merge struct {
	ordered []*input
	stages  []*stage // the lowest first
	timers  []*timer // of all stages
	sweeps  []*sweep
	latest  int64 // the highest seen time of any offered batch
	blocked bool  // a record waits for a watermark
	moved   bool  // see Moved
}

// A stage merges a group of inputs. Its records also wait for records of higher stages that have lower keys.
type stage struct {
	number  int
	timers  []*timer
	settled int64 // everything that could precede a record seen by this time ...
	horizon int64 // ... was itself seen by this time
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
	return slices.ContainsFunc(t.merge.timers, func(x *timer) bool { return x.Origins != nil && x.due() != Never }) ||
		slices.ContainsFunc(t.merge.sweeps, (*sweep).hasRows) || len(t.merge.ordered) > 0 && t.WaitsForPause()
}

// Moved reports whether, since the last call, Run has made progress other than processing records that needs a commit.
func (t *Task) Moved() (moved bool) {
	moved, t.merge.moved = t.merge.moved, false
	return moved
}

// pickByKey is pick for a task with ordered inputs or timers. If it runs a timer instead of picking, it returns a nil
// input and 1.
func (t *Task) pickByKey(now int64, most int) (*input, int, error) {
	m := &t.merge
	m.blocked = false
	for _, in := range t.live {
		if in.ordered == nil {
			if _, _, err := t.peek(in); err != nil {
				return nil, 0, err
			}
		}
		m.blocked = m.blocked || in.oldest() != order.Always
	}
	lacksRecords := t.waits(now)
	for _, s := range m.stages {
		in, n := t.interrupted(s, most)
		if in == nil && lacksRecords {
			t.requestMore(s)
			continue
		}
		var err error
		if in == nil {
			if in, n, err = t.pickInStage(s, most); err != nil {
				return nil, 0, err
			}
		}
		switch x, held := t.nextTimer(s, in); {
		case x != nil:
			return nil, 1, t.runTimer(x)
		case held:
			t.announceHeads(s)
		case in != nil:
			return in, n, nil
		}
		t.requestMore(s)
	}
	return nil, 0, nil
}

// interrupted returns the ordered input of a stage that is in the middle of a run, or nil.
func (t *Task) interrupted(s *stage, most int) (*input, int) {
	for _, in := range t.merge.ordered {
		if in.stage == s && len(in.buf) > 0 {
			return in, min(most, len(in.buf)-in.done)
		}
	}
	return nil, 0
}

// requestMore makes the ordered inputs of a stage ask for more records.
func (t *Task) requestMore(s *stage) {
	for _, in := range t.merge.ordered {
		in.ordered.starved = in.ordered.starved || in.stage == s
	}
}

// pickInStage picks the next input of a stage, or nil if no record may be processed yet.
func (t *Task) pickInStage(s *stage, most int) (*input, int, error) {
	seen := order.Always
	for _, in := range t.live {
		if in.stage == s {
			seen = min(seen, in.oldest())
		}
	}
	if seen == order.Always {
		return nil, 0, nil
	}
	if in, n, err := t.pickLowest(s, most, order.Always); in != nil || err != nil {
		return in, n, err
	}
	if seen > s.settled {
		s.settled, s.horizon = t.settledFor(s), t.merge.latest
	}
	if seen > s.settled {
		return nil, 0, nil
	}
	return t.pickLowest(s, most, s.horizon)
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

// headOf returns the order key and the seen time of an input's next record, or false if no record was seen by seenBy.
// An input that is not ordered must have been peeked at.
func (t *Task) headOf(in *input, seenBy int64) (key order.Key, seen int64, ok bool) {
	var e *order.Entry
	switch {
	case in.ordered == nil && len(in.buf) > 0:
		return t.keyOf(in, max(in.time, in.at), in.buf[in.done].Offset), in.seen, in.seen <= seenBy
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
func (t *Task) pickLowest(s *stage, most int, seenBy int64) (first *input, n int, err error) {
	lowest, second, seen := order.MaxKey, order.MaxKey, int64(0)
	for _, in := range t.live {
		switch key, at, ok := t.headOf(in, seenBy); {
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
	limit := t.limitOf(s, seen)
	switch {
	case limit.Before(&lowest):
		return nil, 0, nil
	case first.ordered != nil:
		err := t.beginRun(first, most, seenBy, second)
		return first, len(first.buf), err
	case first.extracts:
		return first, 1, nil
	}
	limit, rest := order.Lower(limit, second), first.buf[first.done:min(len(first.buf), first.done+most)]
	for n = 1; n < len(rest); n++ {
		if lowest = t.keyOf(first, max(lowest.Time, rest[n].Timestamp), rest[n].Offset); limit.Before(&lowest) {
			break
		}
	}
	return first, n, nil
}

// waitsFor reports whether the records of a stage must wait for records of an input that have lower keys.
func (s *stage) waitsFor(in *input) bool { return in.stage.number >= s.number }

// limitOf returns the highest order key that a stage may process, for a record with the given seen time.
func (t *Task) limitOf(s *stage, seen int64) order.Key {
	limit := order.MaxKey
	for _, in := range t.merge.ordered {
		if s.waitsFor(in) {
			limit = order.Lower(limit, in.ordered.limit(seen))
		}
	}
	return limit
}

// hasPassed reports whether a stage has processed all records before an order key with the given seen time.
func (t *Task) hasPassed(s *stage, key order.Key, seen int64) bool {
	for _, in := range t.live {
		if head, _, ok := t.headOf(in, order.Always); s.waitsFor(in) && (ok && head.Before(&key) || !ok && in.ordered == nil && in.behind) {
			return false
		}
	}
	return !new(t.limitOf(s, seen)).Before(&key)
}

// settledFor returns the latest seen time at which a record of a stage is held back by no ordered input, whatever its
// key.
func (t *Task) settledFor(s *stage) int64 {
	settled := t.merge.latest
	for _, in := range t.merge.ordered {
		if s.waitsFor(in) {
			settled = min(settled, in.ordered.watermark.Bound.Settled())
		}
	}
	return settled
}

// keyOf returns the order key of a record of an input that is not ordered.
func (t *Task) keyOf(in *input, partitionTime, offset int64) order.Key {
	return sourceKey(in.order.First, in.place, t.id.Partition, partitionTime, offset)
}

// sourceKey builds the order key of a source record. place is the topic's rank among the sources, and first is true for
// a table that is read before all other inputs.
func sourceKey(first bool, place, partition int32, partitionTime, offset int64) order.Key {
	if first {
		partitionTime = math.MinInt64
	}
	return order.Key{Time: partitionTime, Source: place, Partition: partition, Offset: offset}
}
