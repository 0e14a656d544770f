// SPDX-License-Identifier: Apache-2.0

package order

import (
	"math"
	"slices"
)

// A Bound gives the highest key that a record may have to be processed. That depends on when the record was first seen on
// the broker: a source that was read to its end after that holds the record back no longer, whatever its key.
//
// Such times are ms on a monotonic clock of the instance. The zero value lets only MinKey pass.
type Bound struct {
	steps []step // by rising times, with falling keys
}

// A step is the key for records that were seen up to a time.
type step struct {
	seen int64
	key  Key
}

// Always is later than every time at which a record is seen.
const Always int64 = math.MaxInt64

// UpTo returns the bound that lets records pass up to a key.
func UpTo(k Key) Bound { return Bound{[]step{{Always, k}}} }

// SeenBy returns the bound that lets records pass that were seen by a time.
func SeenBy(seen int64) Bound { return Bound{[]step{{seen, MaxKey}}} }

// At returns the key for a record that was seen at a time.
func (b Bound) At(seen int64) Key {
	for i := range b.steps {
		if seen <= b.steps[i].seen {
			return b.steps[i].key
		}
	}
	return MinKey
}

// Settled returns the time up to which records pass whatever their keys, the lowest int64 if there is none.
func (b Bound) Settled() int64 {
	if len(b.steps) == 0 || b.steps[0].key != MaxKey {
		return math.MinInt64
	}
	return b.steps[0].seen
}

// Unsettled returns the key for the records that were seen right after that time.
func (b Bound) Unsettled() Key { return b.At(min(b.Settled(), Always-1) + 1) }

// And returns the bound that lets pass what both do.
func (b Bound) And(other Bound) Bound { return b.combine(other, Lower) }

// Or returns the bound that lets pass what either does.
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
