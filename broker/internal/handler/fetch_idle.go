// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"time"

	"github.com/millrace/millrace/broker/internal/topics"
)

// A fetch session marks a partition as idle once the client has read it to the end. Requests skip idle partitions until
// they change, so the cost of a fetch depends only on the active ones. A follower's fetch still counts as a fetch of
// its idle partitions, so the follower stays in their ISRs: see [topics.Watchlist.Fetched].

const (
	// minPartsForIdle is how many partitions a consumer's session must have before any is marked as idle.
	minPartsForIdle = 16
	// idleRecheckInterval is how often a consumer's idle partitions are read anyway. These reads detect the changes
	// that wake no idle partition: a revoked permission, a new preferred read replica, or a log start offset that
	// retention has moved.
	idleRecheckInterval = 5 * time.Second
)

// markIdle marks an unchanged partition as idle, if it qualifies. The caller holds mu, and removes idle partitions from
// s.order afterwards.
func (s *fetchSession) markIdle(f *fetchOp, p *fetchPart) {
	m := p.cached
	seen := topics.Seen{LogStart: p.logStart, HighWatermark: p.hw, Offset: p.offset}
	if !f.follower && len(s.parts) < minPartsForIdle || s.superseded(f) || !s.idle.Add(p.part, seen, m) {
		return
	}
	m.idle, m.part, m.visibleBytes = true, p.part, p.visibleBytes
}

// superseded reports whether the session has received a later request than f, on another connection. The caller holds
// mu.
func (s *fetchSession) superseded(f *fetchOp) bool { return s.epoch != nextEpoch(f.req.SessionEpoch) }

// wake marks the partition m as no longer idle, so that the next call of takeChanged returns it. It is called when a
// request names the partition. The caller holds mu.
func (s *fetchSession) wake(m *sessionPart) {
	if m.idle {
		s.idle.Release(m.part)
	}
}

// recheckIdle wakes all idle partitions when a recheck is due. For a consumer, a recheck is due every
// idleRecheckInterval. For a follower, it is due whenever [topics.Registry.Revision] has changed, because the follower
// may then be able to join an ISR. The caller holds mu.
func (s *fetchSession) recheckIdle(f *fetchOp, now time.Time) {
	due, revision := now.Sub(s.rechecked) >= idleRecheckInterval, f.api.topics.Revision()
	if f.follower {
		s.idle.Fetched(f.member(), now)
		due = revision != s.revision
	}
	if due {
		s.rechecked, s.revision = now, revision
		s.idle.ReleaseAll()
	}
}

// takeChanged appends the partitions that have stopped being idle to s.order, and returns them. The caller holds mu.
func (s *fetchSession) takeChanged() []*sessionPart {
	before := len(s.order)
	for _, m := range s.idle.Changed() {
		if m.idle = false; !m.removed {
			s.order = append(s.order, m)
		}
	}
	return s.order[before:]
}

// addChanged adds the idle partitions that have changed to a waiting request, and returns them.
func (f *fetchOp) addChanged() []fetchPart {
	s, before := f.session, len(f.parts)
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.superseded(f) {
		return nil
	}
	for _, m := range s.takeChanged() {
		f.parts = append(f.parts, m.fetchPart())
	}
	return f.parts[before:]
}
