// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"time"

	"github.com/millrace/millrace/broker/internal/topics"
)

// A session marks the partitions that the client has read to the end as idle. Requests skip idle partitions until they
// change, so the cost of a fetch depends only on the active ones. A follower's fetch also keeps it in sync for its idle
// partitions: see [topics.Watchlist.Fetched].

const (
	// minPartsForIdle is the number of partitions from which a consumer's session uses idle marking.
	minPartsForIdle = 16
	// idleRecheckInterval is how often a consumer's idle partitions are read anyway. That detects changes that they do
	// not signal: a revoked permission, a nearer replica, or a log start that retention has moved.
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

// superseded reports whether a later request than f has arrived, on another connection. The caller holds mu.
func (s *fetchSession) superseded(f *fetchOp) bool { return s.epoch != nextEpoch(f.req.SessionEpoch) }

// wake makes the next takeChanged return m if it is idle. It is called when a request names the partition. The caller
// holds mu.
func (s *fetchSession) wake(m *sessionPart) {
	if m.idle {
		s.idle.Release(m.part)
	}
}

// recheckIdle wakes all idle partitions when a recheck is due. For a follower, one is due whenever the revision of the
// partitions has changed, because it may then be able to join an ISR. The caller holds mu.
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
