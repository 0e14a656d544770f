// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"testing"
	"time"
)

func TestAWindowDoublesUntilItIsThrottledAndThenFollowsTheQuota(t *testing.T) {
	var w Window
	fill := func() (n int64) {
		for ; !w.Full(); n += 1 << 10 {
			w.Add(1 << 10)
		}
		return n
	}
	now := time.Unix(1, 0)
	for range 1000 { // a trickle says nothing about the quota
		w.Add(1 << 10)
		w.Remove(now, 1<<10)
	}
	for want := int64(minWindow); want <= 32<<20; want *= 2 {
		if got := fill(); got != want {
			t.Fatalf("the window is %d, want %d", got, want)
		}
		now = now.Add(time.Second)
		w.Remove(now, want)
	}
	for range 10 {
		n := fill()
		now = now.Add(time.Duration(n) * time.Microsecond)
		w.Throttled(now, time.Second)
		w.Remove(now, n)
	}
	if got := fill(); got < 1_900_000 || got > 2_100_000 {
		t.Errorf("the window is %d at 1 MB/s, want about 2 MB", got)
	}
}
