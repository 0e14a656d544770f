// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/topics"
)

// The epochs with which a request opens and closes a share session.
const (
	openingEpoch = 0
	closingEpoch = -1
)

// groupSessions holds the share sessions of one group.
type groupSessions struct {
	// This mutex keeps two fetches from reading the same records from the log. A fetch holds it from the lookup of the
	// group's positions until it has acquired its records.
	reading ctxLock

	// Guarded by the coordinator's mu:
	sessions map[string]*session // by member
	cfg      *conf.Share         // cached, and rebuilt when one of the next two fields changes
	set      map[string]string   // the group's own configs
	letters  bool                // dead-letter topics are switched on
}

// A session has the partitions that one member fetches. It ends with the connection that opened it.
type session struct {
	group, member string
	shared        *groupSessions
	waiter        *topics.Waiter
	ended         chan struct{}

	// Guarded by the coordinator's mu:
	epoch      int32       // of the next request
	partitions []Partition // in order; replaced, never changed
	served     Partition   // the last partition that returned records; the next fetch begins after it
}

// enter finds or opens the session of a request and increments its epoch. It also returns the configs of the group.
func (c *Coordinator) enter(ctx context.Context, r *Request) (*session, *conf.Share, error) {
	if r.Member == "" || len(r.Member) > group.MaxShareMemberID || len(r.Group) > math.MaxInt16 {
		return nil, nil, fmt.Errorf("the member id must have 1 to %d bytes, the group id at most %d: %w", group.MaxShareMemberID, math.MaxInt16, kerr.InvalidRequest)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var s *session
	if cr := c.byGroup[r.Group]; cr != nil {
		s = cr.sessions[r.Member]
	}
	switch {
	case r.Epoch == openingEpoch:
		if s != nil {
			c.removeLocked(s) // the member keeps its locks
		}
		if int64(c.sessions) >= c.cfg.Topics.Configs.Defaults().Int("group.share.max.share.sessions") {
			return nil, nil, fmt.Errorf("group.share.max.share.sessions is %d: %w", c.sessions, kerr.ShareSessionLimitReached)
		}
		s = c.addLocked(ctx, r)
	case s == nil:
		return nil, nil, kerr.ShareSessionNotFound
	case r.Epoch != s.epoch && r.Epoch != closingEpoch:
		return nil, nil, kerr.InvalidShareSessionEpoch
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	cr, set, letters := s.shared, c.cfg.Topics.Configs.Group(r.Group), c.cfg.DeadLetters()
	if cr.cfg == nil || letters != cr.letters || !maps.Equal(set, cr.set) {
		cr.cfg, cr.set, cr.letters = c.config(r.Group), set, letters
	}
	return s, cr.cfg, nil
}

func (c *Coordinator) addLocked(ctx context.Context, r *Request) *session {
	if c.byGroup[r.Group] == nil {
		c.byGroup[r.Group] = &groupSessions{reading: newCtxLock(), sessions: make(map[string]*session)}
	}
	s := &session{group: r.Group, member: r.Member, shared: c.byGroup[r.Group], waiter: topics.NewWaiter(), ended: make(chan struct{})}
	s.shared.sessions[s.member] = s
	c.sessions++
	gone := r.Gone
	c.watchers.Go(func() {
		select {
		case <-s.ended:
		case <-c.cfg.Closing:
		case <-gone:
			if !closed(c.cfg.Closing) { // a broker restart must not count as a delivery attempt
				c.leave(ctx, s)
			}
		}
	})
	return s
}

func (c *Coordinator) removeLocked(s *session) {
	close(s.ended)
	c.sessions--
	if delete(s.shared.sessions, s.member); len(s.shared.sessions) == 0 {
		delete(c.byGroup, s.group)
	}
}

// leave ends a session and releases the records of its member, unless another session has taken its place.
func (c *Coordinator) leave(ctx context.Context, s *session) {
	ctx = context.WithoutCancel(ctx)
	s.shared.reading.lock(ctx)
	defer s.shared.reading.unlock()
	if !closed(s.ended) {
		// An error does not matter, because a state machine that fails drops all locks.
		_ = c.do(ctx, s.group, func(c *core) { c.abandon(s.group, s.member) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !closed(s.ended) {
		c.removeLocked(s)
	}
}

func closed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// update adds partitions to a session and removes others. It returns all partitions of the session, and the index of
// the one to read first.
func (c *Coordinator) update(s *session, add []Part, forget []Partition) (all []Partition, first int) {
	c.mu.Lock()
	all, served := s.partitions, s.served
	c.mu.Unlock()
	var added []Partition
	for i := range add {
		if !contains(all, add[i].Partition) {
			added = append(added, add[i].Partition)
		}
	}
	if len(added)+len(forget) > 0 {
		all = slices.Concat(all, added)
		slices.SortFunc(all, Partition.compare)
		slices.SortFunc(forget, Partition.compare)
		all = slices.DeleteFunc(slices.Compact(all), func(p Partition) bool { return contains(forget, p) })
		c.mu.Lock()
		s.partitions = slices.Clone(all) // drops the spare capacity of a long request
		c.mu.Unlock()
	}
	served.Index++
	first, _ = slices.BinarySearchFunc(all, served, Partition.compare)
	return all, first
}

func contains(sorted []Partition, p Partition) bool {
	_, ok := slices.BinarySearchFunc(sorted, p, Partition.compare)
	return ok
}

// wake makes the parked fetches of a group retry.
func (c *Coordinator) wake(group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cr := c.byGroup[group]; cr != nil {
		for _, s := range cr.sessions {
			s.waiter.Signal()
		}
	}
}
