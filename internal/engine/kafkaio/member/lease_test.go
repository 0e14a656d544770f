// SPDX-License-Identifier: Apache-2.0

package member_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio/member"
)

const (
	session   = 15 * time.Second
	rebalance = 60 * time.Second
)

// beat is a heartbeat that is answered at once.
func beat(l *member.Lease, at time.Time, err error) {
	l.Ask(at)
	l.Answer(err)
}

func TestALeaseEndsASessionAfterTheLastHeartbeatWasSent(t *testing.T) {
	l, now := member.NewLease(session, rebalance), time.Now()
	if l.Holds(now) {
		t.Error("a member that has not heard of its group may write")
	}
	beat(&l, now, nil)
	if !l.Holds(now.Add(session-1)) || l.Holds(now.Add(session)) {
		t.Error("the lease is not as long as the session")
	}
	l.Ask(now.Add(10 * time.Second))
	if l.Holds(now.Add(session)) {
		t.Error("a heartbeat without an answer lengthens the lease")
	}
	l.Answer(nil) // whenever it comes
	if !l.Holds(now.Add(10*time.Second+session-1)) || l.Holds(now.Add(10*time.Second+session)) {
		t.Error("the lease does not count from when the heartbeat was sent")
	}
	beat(&l, now.Add(20*time.Second), errors.New("connection refused"))
	if !l.Holds(now.Add(24 * time.Second)) {
		t.Error("a broker that is away ends the lease early")
	}
}

// What the group gave away comes back with a new generation alone.
func TestAnEvictedMemberMayNotWrite(t *testing.T) {
	for err, out := range map[error]bool{kerr.UnknownMemberID: true, kerr.FencedInstanceID: true, kerr.IllegalGeneration: false} {
		l, now := member.NewLease(session, rebalance), time.Now()
		beat(&l, now, nil)
		l.Ask(now.Add(time.Second))
		if evicted := l.Answer(err); evicted != out || l.Holds(now.Add(time.Second)) {
			t.Errorf("after %v: evicted %t, the lease holds %t", err, evicted, l.Holds(now.Add(time.Second)))
		}
		beat(&l, now.Add(2*time.Second), nil)
		if !l.Holds(now.Add(2 * time.Second)) {
			t.Errorf("the member may not write after it has joined again")
		}
	}
}

func TestAnAnswerToAHeartbeatFromBeforeTheEndCountsForNothing(t *testing.T) {
	l, now := member.NewLease(session, rebalance), time.Now()
	l.Ask(now)
	l.End()
	l.Answer(nil)
	if l.Holds(now) {
		t.Error("the lease of partitions that were lost holds again")
	}
}

// A member that does not join a rebalance in time is evicted whatever heartbeats it sends.
func TestALeaseEndsWithTheTimeToJoinARebalance(t *testing.T) {
	l, now := member.NewLease(session, rebalance), time.Now()
	beat(&l, now, nil)
	for s := 5 * time.Second; s <= rebalance; s += 5 * time.Second {
		beat(&l, now.Add(s), kerr.RebalanceInProgress)
	}
	if !l.Holds(now.Add(rebalance-1)) || l.Holds(now.Add(rebalance)) {
		t.Error("the lease does not end when the rebalance must be over")
	}
	beat(&l, now.Add(rebalance), nil)
	if !l.Holds(now.Add(rebalance)) {
		t.Error("the lease does not hold after the rebalance")
	}
}
