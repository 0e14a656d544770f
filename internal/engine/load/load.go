// SPDX-License-Identifier: Apache-2.0

// Package load decides whether the tasks of an instance share few workers or are spread over all. It starts no
// goroutine, reads no clock and does no I/O.
//
// Each worker sends requests and commits transactions of its own, however few records it has. Under a light load these
// cost more than the records. So tasks then share workers, until one of those no longer keeps up.
//
//	spread -> the hold is over, and two looks in a row are light -> shared -> a long spell, or a heavy look -> spread
package load

import "time"

const (
	// LongSpell is the time from which a worker does not keep up. So long records may wait before tasks are spread.
	LongSpell = 100 * time.Millisecond

	// look is the time over which spells are summed.
	look = time.Second
	// leastRate is the number of spells with records per second from which sharing saves requests.
	leastRate = 100
	// Tasks stay spread for a hold. It doubles after each sharing that has lasted less than calm.
	firstHold, longestHold, calm = 2 * time.Second, 10 * time.Minute, 2 * time.Minute
)

// Spells times a worker. A spell lasts from a wake-up until the worker has caught up: a wait for room or for the broker
// with records in hand is part of it. The zero value is that of a worker that sleeps.
type Spells struct {
	began  time.Time // of the one in hand; zero: there is none
	summed time.Time // up to when that one is in sum, or was taken
	sum    Sum
}

// A Sum is the spells of a worker within a look.
type Sum struct {
	Count   int // of those with records
	Total   time.Duration
	Longest time.Duration
}

// Begin begins a spell, unless one lasts.
func (s *Spells) Begin(now time.Time) {
	if s.began.IsZero() {
		s.began, s.summed = now, now
	}
}

// End ends the spell. records says whether the worker has processed any since it last slept.
func (s *Spells) End(now time.Time, records bool) {
	s.add(now)
	if s.began = (time.Time{}); records {
		s.sum.Count++
	}
}

// Long reports whether the spell in hand has lasted for [LongSpell]. It reads nothing that Take writes.
func (s *Spells) Long(now time.Time) bool {
	return !s.began.IsZero() && now.Sub(s.began) >= LongSpell
}

// Take returns the spells since the last call, with the one in hand.
func (s *Spells) Take(now time.Time) Sum {
	s.add(now)
	sum := s.sum
	s.sum = Sum{}
	return sum
}

func (s *Spells) add(now time.Time) {
	if !s.began.IsZero() && now.After(s.summed) {
		s.sum.Total, s.summed = s.sum.Total+now.Sub(s.summed), now
		s.sum.Longest = max(s.sum.Longest, now.Sub(s.began))
	}
}

// A Judge decides from the spells of all workers. In its zero value tasks are spread. Its methods may not be called
// concurrently.
type Judge struct {
	shared   time.Time // since when; zero: tasks are spread
	looked   time.Time
	wasLight bool // the last look
	hold     time.Duration
	holdEnds time.Time
}

// Shared reports whether tasks share workers.
func (j *Judge) Shared() bool { return !j.shared.IsZero() }

// Due reports whether it is time for a look.
func (j *Judge) Due(now time.Time) bool { return now.Sub(j.looked) >= look }

// Look takes the spells of each worker since the last look. gains says whether sharing would put any tasks together.
// A long spell is left to its worker, which may be blocked: it could then give no task away, and would hold up those that it got.
func (j *Judge) Look(now time.Time, workers []Sum, gains bool) {
	took := now.Sub(j.looked)
	var all Sum // as though the longest spells came at once, as the punctuations of all tasks do
	heavy := false
	for _, w := range workers {
		all = Sum{all.Count + w.Count, all.Total + w.Total, all.Longest + w.Longest}
		heavy = heavy || w.Total > took/2 && w.Longest < LongSpell
	}
	light := all.Total < took/4 && all.Longest < LongSpell/2 && float64(all.Count) >= leastRate*took.Seconds()
	again := light && j.wasLight
	j.looked, j.wasLight = now, light
	switch {
	case heavy:
		j.Spread(now)
	case again && gains && !j.Shared() && !now.Before(j.holdEnds):
		j.shared = now
	}
}

// Spread ends the sharing, if there is any.
func (j *Judge) Spread(now time.Time) {
	if !j.Shared() {
		return
	}
	if j.hold = min(max(2*j.hold, firstHold), longestHold); now.Sub(j.shared) >= calm {
		j.hold = firstHold
	}
	j.shared, j.wasLight, j.holdEnds = time.Time{}, false, now.Add(j.hold)
}

// Hold is Spread, and keeps tasks spread at least for the given time.
func (j *Judge) Hold(now time.Time, d time.Duration) {
	if j.Spread(now); j.holdEnds.Before(now.Add(d)) {
		j.holdEnds = now.Add(d)
	}
}
