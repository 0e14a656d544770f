// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"math"
	"time"
)

// A bucket is a token bucket that may go into debt. It counts in the time that its rate needs for the tokens.
// A full bucket equals a new one.
type bucket struct {
	rate    float64       // tokens per second
	burst   time.Duration // for how long it saves tokens
	even    time.Time     // when it has neither debt nor tokens
	deposit time.Duration // see secure
}

const (
	// longest is the longest throttle time that the protocol can tell.
	longest    = math.MaxInt32 * time.Millisecond
	maxDeposit = 3 * time.Second
)

// cost returns the time in which n tokens come.
func (b *bucket) cost(n float64) time.Duration {
	return time.Duration(min(n/b.rate*float64(time.Second), float64(longest)))
}

func (b *bucket) debt(now time.Time) time.Duration { return max(b.even.Sub(now), 0) }

func (b *bucket) full(now time.Time) bool { return now.Sub(b.even) >= b.burst }

// take takes n tokens, whether they are there or not.
func (b *bucket) take(now time.Time, n float64) {
	if b.full(now) {
		b.even, b.deposit = now.Add(-b.burst), 0
	}
	b.even = b.even.Add(b.cost(n))
}

// refund undoes take.
func (b *bucket) refund(n float64) { b.even = b.even.Add(-b.cost(n)) }

// secure follows take. A client that pays after each request stays ahead of its quota by up to one request, which
// shows in a minute's average if requests are larger than the burst. Such a client pays the excess in advance,
// once until the bucket is full again.
func (b *bucket) secure(n float64) {
	if more := min(b.cost(n)-b.burst, maxDeposit) - b.deposit; more > 0 {
		b.even, b.deposit = b.even.Add(more), b.deposit+more
	}
}

// forgive cuts the debt to most.
func (b *bucket) forgive(now time.Time, most time.Duration) {
	if b.debt(now) > most {
		b.even = now.Add(most)
	}
}

// setRate changes the rate. A higher rate pays the debt sooner; a lower one does not make it last longer.
func (b *bucket) setRate(now time.Time, rate float64) {
	if rate > b.rate {
		b.forgive(now, time.Duration(float64(b.debt(now))*(b.rate/rate)))
	}
	b.rate = rate
}
