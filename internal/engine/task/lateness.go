// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math/bits"
	"time"
)

// Late is the drop reason for records that arrive too late for a window.
const Late = "late"

// A Lateness is a histogram of late records. The index is the bit length of the delay in ms.
type Lateness [64]int64

func (l *Lateness) add(ms int64) { l[bits.Len64(uint64(max(ms, 0)))]++ }

// Merge adds the counts of other.
func (l *Lateness) Merge(other *Lateness) {
	for i, n := range other {
		l[i] += n
	}
}

// Most returns an upper bound on the 90th percentile of the delay. The bound is at most twice the exact value.
func (l *Lateness) Most() time.Duration {
	var all, sum int64
	for _, n := range l {
		all += n
	}
	for i, n := range l {
		if sum += n; sum*10 >= all*9 {
			return time.Millisecond << min(i, 43) // a larger shift overflows a Duration
		}
	}
	return 0
}
