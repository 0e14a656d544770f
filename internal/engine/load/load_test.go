// SPDX-License-Identifier: Apache-2.0

package load

import (
	"testing"
	"time"
)

const ms = time.Millisecond

var zero = time.Unix(1_800_000_000, 0)

func at(d time.Duration) time.Time { return zero.Add(d) }

func TestSpellsAreSummedByLook(t *testing.T) {
	var s Spells
	s.Begin(at(0))
	s.End(at(3*ms), true)
	s.Begin(at(10 * ms))
	s.End(at(11*ms), false)
	s.Begin(at(20 * ms))
	s.Begin(at(25 * ms)) // it has slept with records in hand
	if got, want := s.Take(at(30*ms)), (Sum{Count: 1, Total: 14 * ms, Longest: 10 * ms}); got != want {
		t.Errorf("the first look has %+v, want %+v", got, want)
	}
	if s.Long(at(119*ms)) || !s.Long(at(120*ms)) {
		t.Error("the spell that began at 20 ms is not long from 120 ms on")
	}
	s.End(at(130*ms), true)
	if got, want := s.Take(at(time.Second)), (Sum{Count: 1, Total: 100 * ms, Longest: 110 * ms}); got != want {
		t.Errorf("the second look has %+v, want %+v", got, want)
	}
	if s.Long(at(time.Hour)) || s.Take(at(time.Hour)) != (Sum{}) {
		t.Error("a worker that sleeps has a spell")
	}
}

// A course is a judge with its clock.
type course struct {
	Judge
	now time.Time
}

func newCourse() *course {
	c := &course{now: zero}
	c.Look(zero, nil, true)
	return c
}

var light = Sum{Count: 200, Total: 20 * ms, Longest: ms}

// secondsToShare has four workers spend each second so. It returns 0 if they do not share within an hour.
func (c *course) secondsToShare(each Sum, gains bool) int {
	for n := 1; n <= 3600; n++ {
		c.now = c.now.Add(time.Second)
		if c.Look(c.now, []Sum{each, each, each, each}, gains); c.Shared() {
			return n
		}
	}
	return 0
}

func TestOnlyALightLoadIsShared(t *testing.T) {
	for name, tt := range map[string]struct {
		each  Sum
		gains bool
		want  int
	}{
		"light":                           {light, true, 2},
		"no tasks would come together":    {light, false, 0},
		"few wake-ups":                    {Sum{Count: 2, Total: 20 * ms, Longest: ms}, true, 0},
		"a quarter of the time, together": {Sum{Count: 200, Total: 63 * ms, Longest: ms}, true, 0},
		"spells that are long in a row":   {Sum{Count: 200, Total: 20 * ms, Longest: 13 * ms}, true, 0},
	} {
		if got := newCourse().secondsToShare(tt.each, tt.gains); got != tt.want {
			t.Errorf("%s: shared after %d s, want %d", name, got, tt.want)
		}
	}
}

func TestTasksSpreadWhenOneWorkerIsBusyForHalfOfALook(t *testing.T) {
	c := newCourse()
	c.secondsToShare(light, true)
	for _, tt := range []struct {
		busy   Sum
		shared bool
	}{{Sum{}, true}, {Sum{Total: 500 * ms}, true}, {Sum{Total: time.Second, Longest: time.Second}, true}, {Sum{Total: 501 * ms}, false}} {
		if c.now = c.now.Add(time.Second); c.Due(c.now.Add(-ms)) || !c.Due(c.now) {
			t.Fatal("a look is not due after a second")
		}
		if c.Look(c.now, []Sum{tt.busy, {}}, false); c.Shared() != tt.shared {
			t.Errorf("after %+v: shared is %v", tt.busy, c.Shared())
		}
	}
}

func TestTasksThatSpreadAgainAndAgainStayLonger(t *testing.T) {
	c := newCourse()
	c.secondsToShare(light, true)
	for _, want := range []int{2, 4, 8, 16, 32, 64, 128, 256, 512, 600, 600} {
		c.Spread(c.now)
		c.Spread(c.now) // by another worker
		if got := c.secondsToShare(light, true); got != want {
			t.Fatalf("spread for %d s, want %d", got, want)
		}
	}
	c.now = c.now.Add(calm)
	c.Look(c.now, nil, false)
	if c.Spread(c.now); c.secondsToShare(light, true) != 2 {
		t.Error("a calm time does not shorten the hold")
	}
}

func TestAHoldCountsWhileTasksAreSpreadToo(t *testing.T) {
	c := newCourse()
	for range 2 {
		c.Hold(c.now, time.Minute)
		c.Hold(c.now, time.Second)
		if got := c.secondsToShare(light, true); got != 60 {
			t.Errorf("spread for %d s, want 60", got)
		}
	}
}
