// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"

	"github.com/millrace/millrace/internal/runtime/order"
)

// A task with hops takes the record with the lowest key of all inputs, once no hop can bring a lower one.
//
// That alone would starve a record whose key is far ahead, as from a producer with a wrong clock: in a steady flow there are
// always lower ones that wait. So once all that was on the broker with a record has arrived, what comes later no longer
// counts against it.

// merge is the state of that.
type merge struct {
	hops    []*input
	latest  int64 // the highest time at which an offered batch was seen
	settled int64 // all that could come before the records that were seen by this time
	horizon int64 // was seen by this one
	blocked bool  // a record waits for a watermark
}

// Waits reports whether the task needs watermarks to go on with its records.
func (t *Task) Waits() bool { return t.merge.blocked }

// pickAmongHops is pick for a task with hops.
func (t *Task) pickAmongHops(now int64, most int) (*input, int, error) {
	m := &t.merge
	for _, in := range m.hops {
		if len(in.buf) > 0 { // its run was interrupted
			return in, min(most, len(in.buf)-in.done), nil
		}
	}
	oldest, seen, err := t.oldestHead()
	if err != nil {
		return nil, 0, err
	}
	if m.blocked = oldest != nil; m.blocked && !t.waits(now) {
		if in, n, err := t.pickLowest(most, order.Always); in != nil || err != nil {
			return in, n, err
		}
		if seen > m.settled {
			m.settled, m.horizon = t.settledFor(oldest), m.latest
		}
		if seen <= m.settled {
			if in, n, err := t.pickLowest(most, m.horizon); in != nil || err != nil {
				return in, n, err
			}
		}
	}
	for _, in := range m.hops {
		in.hop.starved = true
	}
	return nil, 0, nil
}

// oldestHead finds the time of each input's next record. It returns the input with the record that was seen first, or nil.
func (t *Task) oldestHead() (oldest *input, seen int64, err error) {
	seen = order.Always
	for _, in := range t.live {
		at, err := t.seenOf(in)
		if err != nil {
			return nil, 0, err
		}
		if at < seen {
			oldest, seen = in, at
		}
	}
	return oldest, seen, nil
}

// seenOf returns when the oldest of an input's next records was seen, [order.Always] if it has none.
func (t *Task) seenOf(in *input) (int64, error) {
	if in.hop != nil {
		_, seen := in.hop.Oldest()
		return seen, nil
	}
	at, ok, err := t.peek(in)
	if !ok {
		return order.Always, err
	}
	if !in.order.First { // else peek does not tell
		in.head = at
	}
	return in.seen, nil
}

// headOf returns the key of an input's next record and when that was seen, or false if it has none that was seen by a time.
func (t *Task) headOf(in *input, seenBy int64) (key order.Key, seen int64, ok bool) {
	if in.hop == nil {
		if len(in.buf) == 0 || in.seen > seenBy {
			return key, 0, false
		}
		return t.keyOf(in, max(in.time, in.head), in.buf[in.done].Offset), in.seen, true
	}
	e := in.hop.First(seenBy)
	if e == nil || in.hop.loops && new(t.limitOf(in, e.Seen)).Before(&e.Key) { // the other inputs may be what it waits for
		return key, 0, false
	}
	return e.Key, e.Seen, true
}

// pickLowest picks the input with the lowest key among the records that were seen by a time, if its turn has come.
func (t *Task) pickLowest(most int, seenBy int64) (first *input, n int, err error) {
	lowest, second, seen := order.MaxKey, order.MaxKey, int64(0)
	for _, in := range t.live {
		switch key, at, ok := t.headOf(in, seenBy); {
		case !ok:
		case key.Before(&lowest):
			first, lowest, second, seen = in, key, lowest, at
		default:
			second = order.Lower(second, key)
		}
	}
	if first == nil {
		return nil, 0, nil
	}
	limit := t.limitOf(first, seen)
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

// waitsFor reports whether the records of an input wait for a hop.
func (in *input) waitsFor(other *input) bool { return other == in || !other.hop.loops }

// limitOf returns the highest key that a record of an input may have to be processed, if it was seen at a time.
func (t *Task) limitOf(in *input, seen int64) order.Key {
	limit := order.MaxKey
	for _, other := range t.merge.hops {
		if in.waitsFor(other) {
			limit = order.Lower(limit, other.hop.limit(seen))
		}
	}
	return limit
}

// settledFor returns the time by which a record of an input must have been seen for no hop to bring one before it.
func (t *Task) settledFor(in *input) int64 {
	settled := t.merge.latest
	for _, other := range t.merge.hops {
		if in.waitsFor(other) {
			settled = min(settled, other.hop.watermark.Bound.Settled())
		}
	}
	return settled
}

// keyOf returns the key of a record of an input that is no hop.
func (t *Task) keyOf(in *input, partitionTime, offset int64) order.Key {
	if in.order.First {
		partitionTime = math.MinInt64
	}
	return order.Key{Time: partitionTime, Source: in.place, Partition: t.id.Partition, Offset: offset}
}
