// SPDX-License-Identifier: Apache-2.0

// Package fetchpacing decides when a consumer's connections rest, that is, delay their next fetch. It is a state
// machine that starts no goroutine, reads no clock and does no I/O.
//
// In a steady flow, a fetch returns only the few records that arrived during the previous fetch, and the request costs
// far more than processing them. Their results would wait for the producer's linger or for the commit anyway. So the
// records wait at the broker instead, and each connection fetches once per period. Its states and events are:
//
//	free -> Responded -> ready -> Polled -> resting -> the period ends, or another connection has records -> Responded ...
//
// A connection rests only while its fetches return immediately and drain the broker. All rests end together, and the
// consumer polls the responses together. So no record overtakes one that waits at another broker, and the results of
// all these records share produce requests.
package fetchpacing

import (
	"slices"
	"time"
)

const (
	// minPeriod is the shortest period for which fetches are paced, because Go's timers fire up to a millisecond late.
	minPeriod = 2 * time.Millisecond

	// A connection earns a point for each prompt response, and rests once it has enough points.
	enoughPoints, maxPoints = 128, 160
	// The points lost for a slow response, and for a rest that gathered only one record. A single such event does not
	// end pacing.
	slowCost, wastedRestCost = 4, 16
)

// A Pacer schedules the rests of a member's connections. Its methods must not be called concurrently.
type Pacer struct {
	period time.Duration // 0: no pacing
	conns  []*Conn
	from   time.Time // start of the last rest
	until  time.Time
}

// A Conn is the pacing state of one connection.
type Conn struct {
	state  state
	points int
}

type state uint8

const (
	free    state = iota // fetches without delay
	ready                // starts to rest when its response is polled
	resting              // until its next response
)

// A Response summarizes the outcome of a request.
type Response struct {
	Took    time.Duration
	Records int
	Behind  bool // the broker has more records
}

// New returns a Pacer whose connections fetch once per period in a steady flow.
func New(period time.Duration) *Pacer {
	if period < minPeriod {
		return &Pacer{}
	}
	return &Pacer{period: period}
}

// AddConn adds a connection.
func (r *Pacer) AddConn() *Conn {
	l := new(Conn)
	r.conns = append(r.conns, l)
	return l
}

// patience is the time within which a response counts as prompt. It also limits how long a poll waits for a response.
func (r *Pacer) patience() time.Duration { return r.period / 2 }

// Responded records the outcome of a connection's request. It reports whether this ends the other connections' rest
// early.
func (r *Pacer) Responded(l *Conn, a Response, now time.Time) (wake bool) {
	rested, prompt := l.state == resting, a.Took < r.patience()
	switch {
	case a.Behind:
		for _, other := range r.conns {
			other.points = 0
		}
	case !prompt:
		l.points = max(l.points-slowCost, 0)
	case rested && a.Records < 2 && r.until.Sub(r.from) >= r.patience():
		if l.points -= wastedRestCost; l.points < enoughPoints { // the sender may await each result before it sends more
			l.points = 0
		}
	case a.Records > 0:
		l.points = min(l.points+1, maxPoints)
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

func (r *Pacer) anyResting() bool {
	return slices.ContainsFunc(r.conns, func(l *Conn) bool { return l.state == resting })
}

// Hold returns how much longer a poll should wait for the responses of connections that have rested, or 0.
func (r *Pacer) Hold(now time.Time) time.Duration {
	if now.Before(r.until) || !r.anyResting() {
		return 0
	}
	return max(r.until.Add(r.patience()).Sub(now), 0)
}

// Polled starts the rest of the connections whose responses were polled. It reports whether a new period begins.
func (r *Pacer) Polled(now time.Time) (begins bool) {
	over := !now.Before(r.until)
	for _, l := range r.conns {
		switch {
		case l.state == ready:
			l.state, begins = resting, over
		case over: // a connection that is still resting is in a long poll
			l.state = free
		}
	}
	if begins { // count from the previous end, so that late timers do not stretch the period
		if r.from, r.until = now, r.until.Add(r.period); !now.Before(r.until) {
			r.until = now.Add(r.period)
		}
	}
	return begins
}

// Rest returns how much longer a connection must rest, or 0 if it may fetch.
func (r *Pacer) Rest(l *Conn, now time.Time) time.Duration {
	if l.state != resting {
		return 0
	}
	return max(r.until.Sub(now), 0)
}
