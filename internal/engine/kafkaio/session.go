// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	core "github.com/millrace/millrace/internal/engine/kafkaio/member"
)

// session maintains a member's [core.Lease]: the period in which the group cannot have reassigned the member's
// partitions. It holds back writes while the lease is expired. Successful heartbeats extend the lease. The session
// sends heartbeats of its own, because franz-go does not report the responses to its heartbeats.
type session struct {
	group  *balancer
	log    *slog.Logger
	silent func()           // called each time the lease expires
	abort  func()           // aborts the writes in flight
	joins  chan *kgo.Client // capacity 1: receives the group's client after each join
	ask    chan struct{}    // capacity 1: requests a heartbeat now

	client *kgo.Client   // only the goroutine of run uses these three fields
	every  time.Duration // between heartbeats
	expiry *time.Timer   // calls expire

	until   atomic.Pointer[time.Time] // the end of the lease, as of the last heartbeat; nil: there is none
	leaving atomic.Bool               // set during Leave, when a heartbeat may arrive after the member has left

	mu      sync.Mutex
	lease   core.Lease
	held    bool          // the expiry of the lease has been reported
	changed chan struct{} // closed when the lease may be valid again; nil: nobody waits
}

func newSession(cfg *MemberConfig, group *balancer, log *slog.Logger, abort func()) *session {
	return &session{group: group, log: log, silent: cfg.Silent, abort: abort, joins: make(chan *kgo.Client, 1), ask: make(chan struct{}, 1)}
}

// joined reports that the group's client has joined a generation.
func (s *session) joined(client *kgo.Client) {
	select {
	case s.joins <- client:
	default: // run has not received the previous join yet
	}
}

// heartbeatInterval returns the time between a member's heartbeats.
func heartbeatInterval(session time.Duration) time.Duration { return min(3*time.Second, session/3) }

// run sends heartbeats, from the first generation on, until ctx ends.
func (s *session) run(ctx context.Context) {
	select {
	case s.client = <-s.joins:
	case <-ctx.Done():
		return
	}
	timeout := s.client.OptValue(kgo.SessionTimeout).(time.Duration)
	s.every = heartbeatInterval(timeout)
	s.mu.Lock()
	s.lease = core.NewLease(timeout, s.client.OptValue(kgo.RebalanceTimeout).(time.Duration))
	s.expiry = time.AfterFunc(timeout, s.expire)
	s.mu.Unlock()
	defer s.expiry.Stop()
	timer := time.NewTimer(s.every)
	defer timer.Stop()
	for try := 0; ; {
		pause, ask := s.every, s.ask
		if s.beat(ctx) {
			try = 0
		} else {
			try++
			pause, ask = retryBackoff.Delay(try), nil
		}
		timer.Reset(pause)
		select {
		case <-timer.C:
		case <-ask:
		case <-s.joins:
		case <-ctx.Done():
			return
		}
	}
}

// errJoinedSince marks a heartbeat for an old generation. Its response says nothing about the lease.
var errJoinedSince = errors.New("joined a new generation since")

// beat sends a heartbeat. It reports whether the lease is valid afterwards.
func (s *session) beat(ctx context.Context) bool {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, _ = s.client.OptValue(kgo.ConsumerGroup).(string)
	if id, _ := s.client.OptValue(kgo.InstanceID).(string); id != "" {
		req.InstanceID = &id
	}
	var stands bool
	if req.MemberID, req.Generation, stands = s.group.standing(); !stands {
		s.invalidate() // the member's partitions are gone; renewing the lease would let their tasks write
		return false
	}
	if req.MemberID == "" || req.Generation < 0 {
		return false // a join is in progress
	}
	now := time.Now()
	s.mu.Lock()
	s.reportExpiry(now) // the process may have been suspended
	s.lease.Ask(now)
	s.mu.Unlock()
	resp, err := req.RequestWith(ctx, requestor{s.client})
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if _, generation := s.client.GroupMetadata(); generation > req.Generation && errors.Is(err, kerr.IllegalGeneration) {
		err = errJoinedSince // the member has joined the next generation
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease.Answer(err) && !s.leaving.Load() {
		s.log.Warn("the group has given this instance's partitions to others: what was not sent yet is dropped", "cause", err)
	}
	now = time.Now()
	left := s.lease.Left(now)
	until := now.Add(left)
	s.until.Store(&until)
	if left > 0 {
		s.expiry.Reset(left)
		if s.held {
			s.log.Info("the group has confirmed the membership of this instance: it writes again")
		}
		s.held = false
		s.wake()
	}
	return left > 0
}

// expire is called by a timer at the end of the lease. Unless the lease has been extended, it aborts the writes in
// flight. Without the abort, data that the kernel has buffered during a network partition would arrive once the network
// heals.
func (s *session) expire() {
	s.mu.Lock()
	now := time.Now()
	left := s.lease.Left(now)
	if left > 0 {
		s.expiry.Reset(left)
	} else {
		s.reportExpiry(now)
	}
	s.mu.Unlock()
	if left <= 0 {
		s.abort()
	}
}

// end records that the member has lost its partitions.
func (s *session) end() {
	s.mu.Lock()
	s.reportExpiry(time.Now()) // the lease may have expired unnoticed while the process was suspended
	s.lease.End()
	s.until.Store(nil)
	s.wake()
	s.mu.Unlock()
	s.abort()
}

// wake wakes the goroutines that wait for the lease. s.mu must be held.
func (s *session) wake() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// hold returns nil if the member may write. Otherwise it returns a channel that is closed when the caller should check
// again.
func (s *session) hold() <-chan struct{} {
	if s == nil {
		return nil // not a member, so there is no next owner whose data could be overwritten
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease.Holds(now) {
		return nil
	}
	s.reportExpiry(now)
	signal(s.ask)
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// await returns at once if the member may write. Otherwise it waits until the caller should check again, and reports
// that it has waited.
func (s *session) await(ctx context.Context) (waited bool, _ error) {
	held := s.hold()
	if held == nil {
		return false, nil
	}
	select {
	case <-held:
		return true, nil
	case <-ctx.Done():
		return true, context.Cause(ctx)
	}
}

// invalidate blocks writes until a new heartbeat confirms the membership. It is called on a sign that another member
// has taken this one's place.
func (s *session) invalidate() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease.End()
	s.until.Store(nil)
	signal(s.ask)
}

// holds reports whether the lease is valid. It takes no lock.
func (s *session) holds() bool {
	now, until := time.Now(), s.until.Load()
	return until != nil && now.Before(*until) && now.Round(0).Before(until.Round(0))
}

// reportExpiry logs and reports an expired lease, once per expiry. s.mu must be held.
func (s *session) reportExpiry(now time.Time) {
	silence := s.lease.Silence(now)
	if s.held || silence == 0 || s.lease.Holds(now) {
		return
	}
	s.held = true
	s.log.Warn("the group may have given this instance's partitions to others: nothing is written until it says that the instance is still a member",
		"silence", silence)
	if s.silent != nil {
		s.silent()
	}
}

// session returns the member's session, or nil before its first assignment.
func (k *Kafka) session() *session { return k.current.Load() }
