// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"math"
	"time"
)

// A bucket is a token bucket that may go into debt. It stores no token count, but the time at which its balance is
// zero. If that time is in the future, the bucket is in debt. A full bucket is equivalent to a new one.
type bucket struct {
	rate    float64       // tokens per second
	burst   time.Duration // the capacity, as the time that it takes to earn the tokens
	zeroAt  time.Time     // the time at which the balance is zero
	deposit time.Duration // see prepay
}

const (
	// maxThrottle is the longest throttle time that the protocol can express.
	maxThrottle = math.MaxInt32 * time.Millisecond
	maxDeposit  = 3 * time.Second
)

// cost returns the time needed to earn n tokens.
func (b *bucket) cost(n float64) time.Duration {
	return time.Duration(min(n/b.rate*float64(time.Second), float64(maxThrottle)))
}

func (b *bucket) debt(now time.Time) time.Duration { return max(b.zeroAt.Sub(now), 0) }

func (b *bucket) full(now time.Time) bool { return now.Sub(b.zeroAt) >= b.burst }

// take takes n tokens, going into debt if necessary.
func (b *bucket) take(now time.Time, n float64) {
	if b.full(now) {
		b.zeroAt, b.deposit = now.Add(-b.burst), 0
	}
	b.zeroAt = b.zeroAt.Add(b.cost(n))
}

// refund undoes take.
func (b *bucket) refund(n float64) { b.zeroAt = b.zeroAt.Add(-b.cost(n)) }

// prepay charges a deposit for a request of n tokens. A request is served before its debt is repaid, so a client is
// always up to one request ahead of its quota. For requests larger than the burst, that would show even in a one-minute
// average. So the part of a request that exceeds the burst is charged a second time, as a deposit. A client pays this
// only once until its bucket is full again. prepay is called after [bucket.take].
func (b *bucket) prepay(n float64) {
	if more := min(b.cost(n)-b.burst, maxDeposit) - b.deposit; more > 0 {
		b.zeroAt, b.deposit = b.zeroAt.Add(more), b.deposit+more
	}
}

// forgive reduces the debt so that repaying it takes no longer than the given duration.
func (b *bucket) forgive(now time.Time, most time.Duration) {
	if b.debt(now) > most {
		b.zeroAt = now.Add(most)
	}
}

// setRate changes the rate. A higher rate pays the debt sooner; a lower one does not make it last longer.
func (b *bucket) setRate(now time.Time, rate float64) {
	if rate > b.rate {
		b.forgive(now, time.Duration(float64(b.debt(now))*(b.rate/rate)))
	}
	b.rate = rate
}
