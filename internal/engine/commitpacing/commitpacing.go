// SPDX-License-Identifier: Apache-2.0

// Package commitpacing decides when a worker commits. It is a state machine that starts no goroutine, reads no clock and
// does no I/O.
//
// A transaction costs the application and the brokers as much as thousands of records do. So a worker commits often
// only if somebody can see its results. After a quiet period, it may also commit without waiting for the interval.
package commitpacing

import "time"

// A Policy limits the rate of commits.
type Policy struct {
	// Interval is the time between two commits of work that somebody can see, such as records for an output topic.
	Interval time.Duration
	// UnseenInterval is the time between two commits of any other work, such as updates of windows that are still open.
	UnseenInterval time.Duration
	// Burst is the number of commits that a worker may make ahead of these intervals after a quiet period.
	Burst int
}

// Work describes the uncommitted work of a worker.
type Work struct {
	// Visible is true if somebody can see the effect of a commit.
	Visible bool
	// Complete is true if the worker has nothing more to process, so that waiting would only delay the results.
	Complete bool
	// Requested is true if a caller is blocked until the commit.
	Requested bool
}

// restFactor is the shortest wait before an early commit, as a multiple of a commit's duration. The faster of the last
// two commits counts, so that one slow disk write has no effect.
const restFactor = 4

// A Pacer schedules the commits of one worker.
type Pacer struct {
	visible, unseen bucket
	began           time.Time        // the start of the current interval
	ended           time.Time        // the end of the last commit
	took            [2]time.Duration // the durations of the last two commits
}

// New returns the Pacer of a worker that starts now.
func New(p Policy, now time.Time) Pacer {
	return Pacer{
		visible: bucket{p.Interval, p.Burst, now.Add(p.Interval)},
		unseen:  bucket{p.UnseenInterval, p.Burst, now.Add(p.UnseenInterval)},
		began:   now,
	}
}

// Due returns when the work should be committed.
func (p *Pacer) Due(w Work) time.Time {
	b := p.unseen
	if w.Visible || w.Requested {
		b = p.visible
	}
	regular := p.began.Add(b.interval)
	if !w.Complete {
		return regular
	}
	early := p.ended.Add(restFactor * min(p.took[0], p.took[1]))
	if next := b.next(); !w.Requested && next.After(early) {
		early = next
	}
	if early.Before(regular) {
		return early
	}
	return regular
}

// Restart starts a new interval. It is called when a commit is due, even if there is nothing to commit.
func (p *Pacer) Restart(now time.Time) { p.began = now }

// Began records the start of a commit of all work.
func (p *Pacer) Began(now time.Time) {
	p.began = now
	p.visible.take(now)
	p.unseen.take(now)
}

// Ended records the end of a commit that took the given time.
func (p *Pacer) Ended(now time.Time, took time.Duration) {
	p.ended, p.took = now, [2]time.Duration{took, p.took[0]}
}

// A bucket is a token bucket that gains one token per interval, and holds up to burst+1 tokens.
type bucket struct {
	interval time.Duration
	burst    int
	full     time.Time // when it has all its tokens again
}

// next returns when the bucket has a token.
func (b *bucket) next() time.Time { return b.full.Add(-time.Duration(b.burst) * b.interval) }

// take removes a token, or empties the bucket if it has less than one.
func (b *bucket) take(now time.Time) {
	missing := min(max(b.full.Sub(now), 0), time.Duration(b.burst)*b.interval)
	b.full = now.Add(missing + b.interval)
}
