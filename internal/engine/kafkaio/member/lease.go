// SPDX-License-Identifier: Apache-2.0

package member

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Lease says whether a member may write. The group gives a member's partitions to others
// when it has heard nothing for a session, or when the member does not join a rebalance in
// time, and the member learns of it with its next heartbeat. Until that is answered, what the
// member writes could overwrite the state of the next owner.
//
// Silence counts from when the last heartbeat was sent that was answered well: the group heard
// it later than that.
type Lease struct {
	session, rebalance time.Duration

	asked   time.Time // when the heartbeat was sent that is under way; zero: none is
	heard   time.Time // of the last one that was answered well; zero: none since End
	settled time.Time // of the last one that was answered outside of a rebalance
}

// NewLease makes the lease of a member that has to join a rebalance within the given time.
func NewLease(session, rebalance time.Duration) Lease {
	return Lease{session: session, rebalance: rebalance}
}

// Ask notes that a heartbeat is sent.
func (l *Lease) Ask(now time.Time) { l.asked = now }

// Answer takes the group's answer to the last heartbeat. It reports whether the group has told
// that the member is out. A generation that is over only ends the lease: the answer to the member's
// join may still be on its way.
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

// End notes that the member's partitions are gone: it may write when the group has answered a
// heartbeat that is sent from now on.
func (l *Lease) End() { l.asked, l.heard, l.settled = time.Time{}, time.Time{}, time.Time{} }

// Holds reports whether the group cannot have given the member's partitions away.
func (l *Lease) Holds(now time.Time) bool {
	return !l.heard.IsZero() && between(l.heard, now) < l.session && between(l.settled, now) < l.rebalance
}

// Left is for how long the lease holds yet, 0 if it does not.
func (l *Lease) Left(now time.Time) time.Duration {
	if !l.Holds(now) {
		return 0
	}
	return min(l.session-between(l.heard, now), l.rebalance-between(l.settled, now))
}

// Silence is the time since the last heartbeat that was answered well, 0 if there is none.
func (l *Lease) Silence(now time.Time) time.Duration {
	if l.heard.IsZero() {
		return 0
	}
	return between(l.heard, now)
}

// between is the longer one of the times that two clocks say: the monotonic one does not stand
// still while a process is stopped, but may while a machine sleeps; the time of day is set
// right afterwards. One that is set forward without need costs a heartbeat.
func between(then, now time.Time) time.Duration {
	return max(now.Sub(then), now.Round(0).Sub(then.Round(0)))
}
