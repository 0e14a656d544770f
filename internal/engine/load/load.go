// SPDX-License-Identifier: Apache-2.0

// Package load decides whether the tasks of an instance share a few workers or are spread over all of them. It starts
// no goroutine, reads no clock and does no I/O.
//
// Each worker sends its own requests and commits its own transactions, however few records it has. Under a light load
// this overhead costs more than the records. Tasks then share workers, until one of those workers falls behind.
//
// Load is measured in spells: a spell is one busy period of a worker, from a wake-up until it has caught up. Once per
// interval, a [Judge] classifies the spells as light, heavy or neither.
//
//	spread -> the hold is over, and two intervals in a row are light -> shared -> a long spell or a heavy interval -> spread
package load

import "time"

const (
	// LongSpell is the length of a spell at which a worker counts as falling behind. Records may wait this long before
	// tasks are spread.
	LongSpell = 100 * time.Millisecond

	// interval is the period over which spells are summed.
	interval = time.Second
	// minRate is the number of spells with records per second above which sharing saves transactions.
	minRate = 10
	// After sharing ends, tasks stay spread for a hold time, from firstHold up to longestHold. The hold time doubles
	// whenever sharing has lasted less than the constant calm.
	firstHold, longestHold, calm = 2 * time.Second, 10 * time.Minute, 2 * time.Minute
)

// Spells measures a worker's spells. A spell includes waits for backpressure or for the broker while the worker has
// unprocessed records. The zero value is a sleeping worker.
type Spells struct {
	began  time.Time // start of the current spell; zero: there is none
	summed time.Time // the current spell is counted up to this time
	sum    Sum
}

// A Sum summarizes the spells of a worker in one interval.
type Sum struct {
	Count   int // the spells that had records
	Total   time.Duration
	Longest time.Duration
}

// Begin starts a spell, unless one is in progress.
func (s *Spells) Begin(now time.Time) {
	if s.began.IsZero() {
		s.began, s.summed = now, now
	}
}

// End ends the spell. records reports whether the worker has processed any records since it last slept.
func (s *Spells) End(now time.Time, records bool) {
	s.add(now)
	if s.began = (time.Time{}); records {
		s.sum.Count++
	}
}

// Long reports whether the current spell has lasted for [LongSpell]. It reads no field that Take writes.
func (s *Spells) Long(now time.Time) bool {
	return !s.began.IsZero() && now.Sub(s.began) >= LongSpell
}

// Take returns the sum of the spells since the last call, including the current one.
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

// A Judge decides between sharing and spreading from the spells of all workers. In the zero value, tasks are spread.
// Its methods must not be called concurrently.
type Judge struct {
	shared   time.Time // when sharing began; zero: tasks are spread
	looked   time.Time
	wasLight bool // the previous interval was light
	hold     time.Duration
	holdEnds time.Time
}

// Shared reports whether tasks share workers.
func (j *Judge) Shared() bool { return !j.shared.IsZero() }

// Due reports whether an interval has passed since the last Look.
func (j *Judge) Due(now time.Time) bool { return now.Sub(j.looked) >= interval }

// Look evaluates the spells of each worker since the previous call. The argument gains is true if sharing would put any
// tasks together.
//
// Look does not spread the tasks because of a long spell. The worker with that spell calls Spread itself once it can,
// because a blocked worker could hand over no task, and would delay any tasks that it received.
func (j *Judge) Look(now time.Time, workers []Sum, gains bool) {
	took := now.Sub(j.looked)
	var all Sum // assumes that the longest spells coincide, as the punctuations of all tasks do
	heavy := false
	for _, w := range workers {
		all = Sum{all.Count + w.Count, all.Total + w.Total, all.Longest + w.Longest}
		heavy = heavy || w.Total > took/2 && w.Longest < LongSpell
	}
	light := all.Total < took/4 && all.Longest < LongSpell/2 && float64(all.Count) >= minRate*took.Seconds()
	again := light && j.wasLight
	j.looked, j.wasLight = now, light
	switch {
	case heavy:
		j.Spread(now)
	case again && gains && !j.Shared() && !now.Before(j.holdEnds):
		j.shared = now
	}
}

// Spread ends sharing, if tasks are shared.
func (j *Judge) Spread(now time.Time) {
	if !j.Shared() {
		return
	}
	if j.hold = min(max(2*j.hold, firstHold), longestHold); now.Sub(j.shared) >= calm {
		j.hold = firstHold
	}
	j.shared, j.wasLight, j.holdEnds = time.Time{}, false, now.Add(j.hold)
}

// Hold calls Spread, and keeps tasks spread for at least the given time.
func (j *Judge) Hold(now time.Time, d time.Duration) {
	if j.Spread(now); j.holdEnds.Before(now.Add(d)) {
		j.holdEnds = now.Add(d)
	}
}
