// SPDX-License-Identifier: Apache-2.0

package commitpacing

import (
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

var start = time.Unix(1_800_000_000, 0)

// commits returns the times, in ms, of a worker's commits. New work of the given kind arrives at each of the arrivals,
// and a commit takes 1 ms.
func commits(policy Policy, w Work, arrivals ...int) (at []int) {
	p, dirty := New(policy, start), false
	for now := 0; now <= slices.Max(arrivals) || dirty; now++ {
		clock := start.Add(time.Duration(now) * ms)
		if dirty = dirty || slices.Contains(arrivals, now); dirty && !clock.Before(p.Due(w)) {
			p.Began(clock)
			p.Ended(clock.Add(ms), ms)
			at, dirty = append(at, now), false
		}
	}
	return at
}

func every(step, from, to int) (times []int) {
	for t := from; t <= to; t += step {
		times = append(times, t)
	}
	return times
}

func TestCommitTimes(t *testing.T) {
	bursting := Policy{Interval: 100 * ms, UnseenInterval: time.Second, Burst: 2}
	strict := Policy{Interval: 100 * ms, UnseenInterval: 100 * ms}
	visible, unseen := Work{Visible: true, Complete: true}, Work{Complete: true}
	for name, tt := range map[string]struct {
		policy         Policy
		work           Work
		arrivals, want []int
	}{
		"rare work is committed at once":         {bursting, unseen, []int{5, 30, 3000}, []int{5, 30, 3000}},
		"a burst is followed by the interval":    {bursting, visible, every(10, 1000, 1300), []int{1000, 1010, 1020, 1100, 1200, 1300}},
		"unseen work waits longer":               {bursting, unseen, every(10, 5000, 7000), []int{5000, 5010, 5020, 6000, 7000}},
		"a busy worker keeps the interval":       {bursting, Work{Visible: true}, every(10, 0, 300), []int{100, 200, 300}},
		"a busy worker with unseen work":         {bursting, Work{}, every(10, 0, 2000), []int{1000, 2000}},
		"without a burst the interval is strict": {strict, visible, every(10, 0, 300), []int{100, 200, 300}},
		"a caller waits only for the rest":       {strict, Work{Complete: true, Requested: true}, every(1, 0, 12), []int{0, 1, 6, 11, 16}},
	} {
		if got := commits(tt.policy, tt.work, tt.arrivals...); !slices.Equal(got, tt.want) {
			t.Errorf("%s: commits at %v, want %v", name, got, tt.want)
		}
	}
}

func TestRestartPostponesARegularCommit(t *testing.T) {
	p := New(Policy{Interval: 100 * ms, UnseenInterval: time.Second}, start)
	p.Restart(start.Add(time.Hour))
	if got, want := p.Due(Work{Visible: true}), start.Add(time.Hour+100*ms); !got.Equal(want) {
		t.Errorf("the commit is due at %v, want %v", got, want)
	}
}
