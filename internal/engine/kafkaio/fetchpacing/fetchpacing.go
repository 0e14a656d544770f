// SPDX-License-Identifier: Apache-2.0

// Package fetchpacing decides when a member's connections rest between fetches. It starts no goroutine, reads no clock and
// does no I/O.
//
// In a steady flow a fetch returns the few records that came during the last one, and costs far more than they do. Their
// results would linger anyway. So the records wait at the broker instead, and each period takes one fetch.
//
//	free -> Answered -> ready -> Polled -> resting -> the period ends, or another connection has records -> Answered ...
//
// A connection rests only while its fetches return at once and leave nothing behind. All rests end together, and the
// answers are polled together. So no record overtakes one that waits at another broker, and their results share requests.
package fetchpacing

import (
	"slices"
	"time"
)

// mostPeriod bounds a rest. Below it, the period is the linger.
const mostPeriod = 10 * time.Millisecond

const (
	// leastPeriod is the shortest linger with rests: Go's timers are up to a millisecond late.
	leastPeriod = 2 * time.Millisecond

	// A connection gets a point for each prompt answer, and rests if it has enough.
	enoughPoints, mostPoints = 128, 160
	// The points that a slow answer takes, and a rest that has gathered a single record. One of either ends no steady flow.
	slowCost, vainCost = 4, 16
)

// A Rhythm is the rests of a member's connections. Its methods may not be called concurrently.
type Rhythm struct {
	period time.Duration // 0: nothing rests
	lines  []*Line
	from   time.Time // of the last rest
	until  time.Time
}

// A Line is the state of one connection.
type Line struct {
	state  state
	points int
}

type state uint8

const (
	free    state = iota // it fetches at once
	ready                // it rests when its answer is polled
	resting              // until its next answer
)

// An Answer is the outcome of a request.
type Answer struct {
	Took    time.Duration
	Records int
	Behind  bool // the broker has more
}

// New returns the rhythm of a member whose results linger so long.
func New(linger time.Duration) *Rhythm {
	if linger < leastPeriod {
		return &Rhythm{}
	}
	return &Rhythm{period: min(linger, mostPeriod)}
}

// Line adds a connection.
func (r *Rhythm) Line() *Line {
	l := new(Line)
	r.lines = append(r.lines, l)
	return l
}

// patience is the longest time of a prompt answer, and of the wait for one.
func (r *Rhythm) patience() time.Duration { return r.period / 2 }

// Answered takes the outcome of a connection's request. It reports whether the rest of the others has ended early.
func (r *Rhythm) Answered(l *Line, a Answer, now time.Time) (wake bool) {
	rested, prompt := l.state == resting, a.Took < r.patience()
	switch {
	case a.Behind:
		for _, other := range r.lines {
			other.points = 0
		}
	case !prompt:
		l.points = max(l.points-slowCost, 0)
	case rested && a.Records < 2 && r.until.Sub(r.from) >= r.patience():
		if l.points -= vainCost; l.points < enoughPoints { // the writer may wait for the effect of each record
			l.points = 0
		}
	case a.Records > 0:
		l.points = min(l.points+1, mostPoints)
	}
	if l.state = free; a.Records == 0 {
		return false
	}
	if l.points >= enoughPoints {
		l.state = ready
	}
	if wake = now.Before(r.until) && r.anyResting(); wake {
		r.until = now
	}
	return wake
}

func (r *Rhythm) anyResting() bool {
	return slices.ContainsFunc(r.lines, func(l *Line) bool { return l.state == resting })
}

// Hold returns how long a poll still waits for the answers of connections that have rested; 0 if it does not.
func (r *Rhythm) Hold(now time.Time) time.Duration {
	if now.Before(r.until) || !r.anyResting() {
		return 0
	}
	return max(r.until.Add(r.patience()).Sub(now), 0)
}

// Polled has the connections rest whose answers were polled. It reports whether a new rest begins.
func (r *Rhythm) Polled(now time.Time) (begins bool) {
	over := !now.Before(r.until)
	for _, l := range r.lines {
		switch {
		case l.state == ready:
			l.state, begins = resting, over
		case over: // if it has rested, its fetch waits for records
			l.state = free
		}
	}
	if begins { // late timers do not stretch the period
		if r.from, r.until = now, r.until.Add(r.period); !now.Before(r.until) {
			r.until = now.Add(r.period)
		}
	}
	return begins
}

// Rest returns how long a connection still rests; 0 if it may fetch.
func (r *Rhythm) Rest(l *Line, now time.Time) time.Duration {
	if l.state != resting {
		return 0
	}
	return max(r.until.Sub(now), 0)
}
