// SPDX-License-Identifier: Apache-2.0

package order

import (
	"math"
	"slices"
)

// A Bound decides which buffered records may be processed, or "pass", because no record with a lower [Key] can still
// arrive. It gives the highest key that may pass as a function of a record's seen time, which is when this instance
// first knew that the record was on the broker.
//
// The seen time matters for idle sources. If a source was read to its end after a record was seen, that source does not
// hold the record back, whatever the record's key.
//
// Seen times are ms on a monotonic clock of the instance. The zero Bound lets only MinKey pass.
type Bound struct {
	steps []step // by rising seen time, with falling keys
}

// A step is one piece of the step function: the highest key for records seen up to a time.
type step struct {
	seen int64
	key  Key
}

// Always is later than every seen time.
const Always int64 = math.MaxInt64

// UpTo returns the bound that lets records pass up to a key.
func UpTo(k Key) Bound { return Bound{[]step{{Always, k}}} }

// SeenBy returns the bound that lets a record pass if its seen time is at most the given one.
func SeenBy(seen int64) Bound { return Bound{[]step{{seen, MaxKey}}} }

// At returns the highest key that may pass for a record with the given seen time.
func (b Bound) At(seen int64) Key {
	for i := range b.steps {
		if seen <= b.steps[i].seen {
			return b.steps[i].key
		}
	}
	return MinKey
}

// Settled returns the seen time up to which records pass whatever their keys, or math.MinInt64 if there is no such
// time.
func (b Bound) Settled() int64 {
	if len(b.steps) == 0 || b.steps[0].key != MaxKey {
		return math.MinInt64
	}
	return b.steps[0].seen
}

// Unsettled returns the highest key for records that were seen just after [Bound.Settled].
func (b Bound) Unsettled() Key { return b.At(min(b.Settled(), Always-1) + 1) }

// And returns the bound that lets a record pass if both bounds do.
func (b Bound) And(other Bound) Bound { return b.combine(other, Lower) }

// Or returns the bound that lets a record pass if either bound does.
func (b Bound) Or(other Bound) Bound { return b.combine(other, Higher) }

func (b Bound) combine(other Bound, choose func(a, b Key) Key) Bound {
	var times []int64
	for _, s := range slices.Concat(b.steps, other.steps) {
		times = append(times, s.seen)
	}
	slices.Sort(times)
	var steps []step
	for _, seen := range times {
		key := choose(b.At(seen), other.At(seen))
		if n := len(steps); n > 0 && steps[n-1].key == key {
			steps = steps[:n-1]
		}
		steps = append(steps, step{seen, key})
	}
	return Bound{steps}
}
