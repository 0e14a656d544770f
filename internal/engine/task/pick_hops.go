// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
)

// A task with hops or timers takes the record with the lowest key of all inputs, once no hop can bring a lower one. If it
// is part of a loop, each stage does so by itself: see [plan.Sub.StageOf].
//
// That alone would starve a record whose key is far ahead, as from a producer with a wrong clock: in a steady flow there are
// always lower ones that wait. So once all that was on the broker with a record has arrived, what comes later no longer
// counts against it.

// merge is the state of that.
type merge struct {
	hops    []*input
	stages  []*stage // the lowest first
	timers  []*timer // of all stages
	sweeps  []*sweep
	latest  int64 // the highest time at which an offered batch was seen
	blocked bool  // a record waits for a watermark
	moved   bool  // see Moved
}

// A stage takes the records of its inputs, after those of higher stages that have lower keys.
type stage struct {
	number  int
	timers  []*timer
	settled int64 // all that could come before the records that were seen by this time
	horizon int64 // was seen by this one
}

// stageOf returns the stage with a number, which is added if it is new.
func (m *merge) stageOf(number int) *stage {
	i, found := slices.BinarySearchFunc(m.stages, number, func(s *stage, number int) int { return s.number - number })
	if !found {
		m.stages = slices.Insert(m.stages, i, &stage{number: number, settled: math.MinInt64})
	}
	return m.stages[i]
}

// Waits reports whether the task needs watermarks to go on with its records.
func (t *Task) Waits() bool { return t.merge.blocked }

// Listens reports whether watermarks may give the task something to do, even if it has no record.
func (t *Task) Listens() bool {
	return slices.ContainsFunc(t.merge.timers, func(x *timer) bool { return x.Origins != nil && x.due() != Never }) ||
		slices.ContainsFunc(t.merge.sweeps, (*sweep).hasRows) || len(t.merge.hops) > 0 && t.WaitsForPause()
}

// Moved reports whether Run has done something to commit, beside processing records, since the last call.
func (t *Task) Moved() (moved bool) {
	moved, t.merge.moved = t.merge.moved, false
	return moved
}

// pickByKey is pick for a task with hops or timers. If it has run a timer instead, it returns no input and 1.
func (t *Task) pickByKey(now int64, most int) (*input, int, error) {
	m := &t.merge
	m.blocked = false
	for _, in := range t.live {
		if in.hop == nil {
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
			t.starve(s)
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
		t.starve(s)
	}
	return nil, 0, nil
}

// interrupted returns the hop of a stage whose run has not ended, or nil.
func (t *Task) interrupted(s *stage, most int) (*input, int) {
	for _, in := range t.merge.hops {
		if in.stage == s && len(in.buf) > 0 {
			return in, min(most, len(in.buf)-in.done)
		}
	}
	return nil, 0
}

// starve has the hops of a stage ask for more records.
func (t *Task) starve(s *stage) {
	for _, in := range t.merge.hops {
		in.hop.starved = in.hop.starved || in.stage == s
	}
}

// pickInStage picks the input of a stage whose turn it is, or none.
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

// oldest returns when the oldest of an input's next records was seen, [order.Always] if it has none.
func (in *input) oldest() int64 {
	switch {
	case in.hop == nil && len(in.buf) > 0:
		return in.seen
	case in.hop == nil:
		return order.Always
	case len(in.buf) > 0:
		return in.hop.run[in.done].Seen
	}
	_, seen := in.hop.Oldest()
	return seen
}

// headOf returns the key of an input's next record and when that was seen, or false if it has none that was seen by a time.
// An input that is no hop must have been peeked at.
func (t *Task) headOf(in *input, seenBy int64) (key order.Key, seen int64, ok bool) {
	var e *order.Entry
	switch {
	case in.hop == nil && len(in.buf) > 0:
		return t.keyOf(in, max(in.time, in.at), in.buf[in.done].Offset), in.seen, in.seen <= seenBy
	case in.hop == nil:
	case len(in.buf) > 0:
		e = &in.hop.run[in.done]
	default:
		e = in.hop.First(seenBy)
	}
	if e == nil {
		return key, 0, false
	}
	return e.Key, e.Seen, e.Seen <= seenBy
}

// pickLowest picks the input with the lowest key among the records that were seen by a time, if it is of a stage and its
// turn has come.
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
	case first.hop != nil:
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

// waitsFor reports whether the records of a stage wait for those of an input that have lower keys.
func (s *stage) waitsFor(in *input) bool { return in.stage.number >= s.number }

// limitOf returns the highest key that a record of a stage may have to be processed, if it was seen at a time.
func (t *Task) limitOf(s *stage, seen int64) order.Key {
	limit := order.MaxKey
	for _, in := range t.merge.hops {
		if s.waitsFor(in) {
			limit = order.Lower(limit, in.hop.limit(seen))
		}
	}
	return limit
}

// hasPassed reports whether a stage has processed all that comes before a key, as of a time at which that key was seen.
func (t *Task) hasPassed(s *stage, key order.Key, seen int64) bool {
	for _, in := range t.live {
		if head, _, ok := t.headOf(in, order.Always); s.waitsFor(in) && (ok && head.Before(&key) || !ok && in.hop == nil && in.behind) {
			return false
		}
	}
	return !new(t.limitOf(s, seen)).Before(&key)
}

// settledFor returns the time by which a record of a stage must have been seen for no hop to bring one before it.
func (t *Task) settledFor(s *stage) int64 {
	settled := t.merge.latest
	for _, in := range t.merge.hops {
		if s.waitsFor(in) {
			settled = min(settled, in.hop.watermark.Bound.Settled())
		}
	}
	return settled
}

// keyOf returns the key of a record of an input that is no hop.
func (t *Task) keyOf(in *input, partitionTime, offset int64) order.Key {
	return sourceKey(in.order.First, in.place, t.id.Partition, partitionTime, offset)
}

// sourceKey is keyOf for the partition of a topic that has a place among the sources, and may be read first.
func sourceKey(first bool, place, partition int32, partitionTime, offset int64) order.Key {
	if first {
		partitionTime = math.MinInt64
	}
	return order.Key{Time: partitionTime, Source: place, Partition: partition, Offset: offset}
}
