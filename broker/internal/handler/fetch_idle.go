// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"time"

	"github.com/millrace/millrace/broker/internal/topics"
)

// A session sets aside the partitions that are read to their end. Requests skip these idle partitions until they change,
// so a fetch costs by the partitions with news. A follower's fetch keeps it in sync for those too: see
// [topics.Watchlist.Fetched].

const (
	// leastForIdle is the size from which a consumer's session sets partitions aside.
	leastForIdle = 16
	// idleReview is how often a consumer's idle partitions are read all the same. That finds what they do not report: a revoked
	// right, a nearer replica, a log start that retention has moved.
	idleReview = 5 * time.Second
)

// setAside makes a partition without news idle, if it may be. The caller holds mu, and takes it out of order.
func (s *fetchSession) setAside(f *fetching, p *fetchPart) {
	m := p.member
	seen := topics.Seen{LogStart: p.logStart, HighWatermark: p.hw, Offset: p.offset}
	if !f.follower && len(s.parts) < leastForIdle || s.overtook(f) || !s.idle.Add(p.part, seen, m) {
		return
	}
	m.idle, m.part, m.seen = true, p.part, p.seen
}

// overtook reports whether a later request than f has come, on another connection. The caller holds mu.
func (s *fetchSession) overtook(f *fetching) bool { return s.epoch != nextEpoch(f.req.SessionEpoch) }

// disturb ends the idleness of a partition that a request names, as of the next takeChanged. The caller holds mu.
func (s *fetchSession) disturb(m *sessionPart) {
	if m.idle {
		s.idle.Release(m.part)
	}
}

// review disturbs all partitions if that is due. For a follower it is after each revision of the partitions, which may let
// it join an ISR. The caller holds mu.
func (s *fetchSession) review(f *fetching, now time.Time) {
	due, revision := now.Sub(s.reviewed) >= idleReview, f.api.topics.Revision()
	if f.follower {
		s.idle.Fetched(f.member(), now)
		due = revision != s.revision
	}
	if due {
		s.reviewed, s.revision = now, revision
		s.idle.ReleaseAll()
	}
}

// takeChanged puts the partitions that are idle no longer back into order, and returns them. The caller holds mu.
func (s *fetchSession) takeChanged() []*sessionPart {
	before := len(s.order)
	for _, m := range s.idle.Changed() {
		if m.idle = false; !m.gone {
			s.order = append(s.order, m)
		}
	}
	return s.order[before:]
}

// addChanged adds to a waiting request the idle partitions of its session that have changed, and returns them.
func (f *fetching) addChanged() []fetchPart {
	s, before := f.session, len(f.parts)
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overtook(f) {
		return nil
	}
	for _, m := range s.takeChanged() {
		f.parts = append(f.parts, m.fetchPart())
	}
	return f.parts[before:]
}
