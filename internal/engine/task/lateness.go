// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math/bits"
	"time"
)

// Late is the reason for which windows drop records.
const Late = "late"

// A Lateness counts late records by the number of bits of the ms that they were late.
type Lateness [64]int64

func (l *Lateness) add(ms int64) { l[bits.Len64(uint64(max(ms, 0)))]++ }

// Merge adds the counts of other.
func (l *Lateness) Merge(other *Lateness) {
	for i, n := range other {
		l[i] += n
	}
}

// Most is a time by which nine in ten of the records were late at most, up to twice the least one.
func (l *Lateness) Most() time.Duration {
	var all, sum int64
	for _, n := range l {
		all += n
	}
	for i, n := range l {
		if sum += n; sum*10 >= all*9 {
			return time.Millisecond << min(i, 43) // the longest that a Duration holds
		}
	}
	return 0
}
