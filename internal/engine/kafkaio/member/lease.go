// SPDX-License-Identifier: Apache-2.0

package member

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Lease decides whether a member may write. The group reassigns a member's partitions if it gets no heartbeat for a
// session timeout, or if the member does not rejoin within the rebalance timeout. The member learns this only from its
// next heartbeat response. Until then, its writes could overwrite the state of the next owner.
//
// The lease starts at the time when the last successful heartbeat was sent. The group's timeout starts later, when it
// receives that heartbeat, so the lease always ends first.
type Lease struct {
	session, rebalance time.Duration

	asked   time.Time // send time of the heartbeat in flight; zero: none
	heard   time.Time // send time of the last successful heartbeat; zero: none since End
	settled time.Time // like heard, but only for heartbeats outside of a rebalance
}

// NewLease returns the lease of a member with the given session and rebalance timeouts.
func NewLease(session, rebalance time.Duration) Lease {
	return Lease{session: session, rebalance: rebalance}
}

// Ask records that a heartbeat is being sent.
func (l *Lease) Ask(now time.Time) { l.asked = now }

// Answer applies the response to the last heartbeat, and reports whether the group has evicted the member.
// ILLEGAL_GENERATION ends the lease but is not an eviction, because the response to the member's join may still be in
// flight.
func (l *Lease) Answer(err error) (evicted bool) {
	asked := l.asked
	l.asked = time.Time{}
	switch {
	case asked.IsZero(): // sent before End
	case err == nil:
		l.heard, l.settled = asked, asked
	case errors.Is(err, kerr.RebalanceInProgress): // the member keeps its partitions until it has joined
		l.heard = asked
		if l.settled.IsZero() {
			l.settled = asked
		}
	case errors.Is(err, kerr.IllegalGeneration):
		l.End()
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedInstanceID):
		evicted = !l.heard.IsZero()
		l.End()
	}
	return evicted
}

// End ends the lease because the member's partitions are gone. Only a heartbeat sent after this call can renew it.
func (l *Lease) End() { l.asked, l.heard, l.settled = time.Time{}, time.Time{}, time.Time{} }

// Holds reports whether the lease is valid: the group cannot have reassigned the member's partitions.
func (l *Lease) Holds(now time.Time) bool {
	return !l.heard.IsZero() && between(l.heard, now) < l.session && between(l.settled, now) < l.rebalance
}

// Left returns how much longer the lease is valid, or 0.
func (l *Lease) Left(now time.Time) time.Duration {
	if !l.Holds(now) {
		return 0
	}
	return min(l.session-between(l.heard, now), l.rebalance-between(l.settled, now))
}

// Silence returns the time since the last successful heartbeat, or 0 if there is none.
func (l *Lease) Silence(now time.Time) time.Duration {
	if l.heard.IsZero() {
		return 0
	}
	return between(l.heard, now)
}

// between returns the elapsed time by the monotonic clock or the wall clock, whichever is longer. The monotonic clock
// alone is not enough: it may stand still while the machine sleeps, whereas the wall clock is corrected after a sleep.
// A wall clock that jumps forward by mistake costs only an extra heartbeat.
func between(then, now time.Time) time.Duration {
	return max(now.Sub(then), now.Round(0).Sub(then.Round(0)))
}
