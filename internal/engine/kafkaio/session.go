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

// session keeps a member's [core.Lease]: it sends heartbeats of its own, as the client does not
// tell how its own are answered, and holds requests that write back while the lease is out.
type session struct {
	group  *balancer
	log    *slog.Logger
	silent func()           // told of each silence
	abort  func()           // ends what is being written
	joins  chan *kgo.Client // capacity 1: the group's client, at each generation that it joins
	ask    chan struct{}    // capacity 1: a heartbeat is wanted now

	client *kgo.Client   // of run, as what follows
	every  time.Duration // between heartbeats
	expiry *time.Timer   // calls expire

	until   atomic.Pointer[time.Time] // the end of the lease, as of the last heartbeat; nil: there is none
	leaving atomic.Bool               // a heartbeat may arrive after the member has left

	mu      sync.Mutex
	lease   core.Lease
	held    bool          // it was told that the lease is out
	changed chan struct{} // closed when the lease may hold again; nil: nobody waits
}

func newSession(cfg *MemberConfig, group *balancer, log *slog.Logger, abort func()) *session {
	return &session{group: group, log: log, silent: cfg.Silent, abort: abort, joins: make(chan *kgo.Client, 1), ask: make(chan struct{}, 1)}
}

// joined says that the group's client has joined a generation.
func (s *session) joined(client *kgo.Client) {
	select {
	case s.joins <- client:
	default: // run has not seen the last one yet
	}
}

// heartbeats is the time between two of a member.
func heartbeats(session time.Duration) time.Duration { return min(3*time.Second, session/3) }

// run sends heartbeats, from the first generation on, until ctx ends.
func (s *session) run(ctx context.Context) {
	select {
	case s.client = <-s.joins:
	case <-ctx.Done():
		return
	}
	timeout := s.client.OptValue(kgo.SessionTimeout).(time.Duration)
	s.every = heartbeats(timeout)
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

// errJoinedSince says that a heartbeat was for a generation that is over, and its answer tells nothing.
var errJoinedSince = errors.New("joined a new generation since")

// beat sends a heartbeat. It reports whether the lease holds now.
func (s *session) beat(ctx context.Context) bool {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, _ = s.client.OptValue(kgo.ConsumerGroup).(string)
	if id, _ := s.client.OptValue(kgo.InstanceID).(string); id != "" {
		req.InstanceID = &id
	}
	var stands bool
	if req.MemberID, req.Generation, stands = s.group.standing(); !stands {
		s.doubt() // a heartbeat under the new id would let the old tasks write
		return false
	}
	if req.MemberID == "" || req.Generation < 0 {
		return false // it joins
	}
	now := time.Now()
	s.mu.Lock()
	s.tell(now) // after a pause of the process
	s.lease.Ask(now)
	s.mu.Unlock()
	resp, err := req.RequestWith(ctx, asker{s.client})
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if _, generation := s.client.GroupMetadata(); generation > req.Generation && errors.Is(err, kerr.IllegalGeneration) {
		err = errJoinedSince // the member is in the next one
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

// expire runs when the lease is out: what the kernel still keeps for a network that is cut would
// arrive when that is mended.
func (s *session) expire() {
	s.mu.Lock()
	now := time.Now()
	left := s.lease.Left(now)
	if left > 0 {
		s.expiry.Reset(left)
	} else {
		s.tell(now)
	}
	s.mu.Unlock()
	if left <= 0 {
		s.abort()
	}
}

// end says that the member's partitions are gone.
func (s *session) end() {
	s.mu.Lock()
	s.tell(time.Now()) // after a pause the client may hear of the loss before this session looks at the clock
	s.lease.End()
	s.until.Store(nil)
	s.wake()
	s.mu.Unlock()
	s.abort()
}

// wake lets those look again who wait. Under the lock.
func (s *session) wake() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// hold gives nil if the member may write, or else what is closed when it may be able to again.
func (s *session) hold() <-chan struct{} {
	if s == nil {
		return nil // not a member: there is nobody to overwrite
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease.Holds(now) {
		return nil
	}
	s.tell(now)
	signal(s.ask)
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// await waits if the member may not write now, until that may have changed. It reports whether it has waited.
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

// doubt has the member write nothing until the group has confirmed from now on that it is one: something says that another
// has taken its place.
func (s *session) doubt() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease.End()
	s.until.Store(nil)
	signal(s.ask)
}

// holds reports whether the lease does, without the lock.
func (s *session) holds() bool {
	now, until := time.Now(), s.until.Load()
	return until != nil && now.Before(*until) && now.Round(0).Before(until.Round(0))
}

// tell tells once that the lease is out. Under the lock.
func (s *session) tell(now time.Time) {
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

// session is that of the link's member, nil before it has got partitions.
func (k *Kafka) session() *session { return k.current.Load() }
