// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
)

// Incremental fetch sessions (KIP-227). The broker remembers the partitions that a client fetches. The client then
// sends only changes, and the response lists only partitions that have changed. A session belongs to one client. Each
// request increments the session's epoch, so a duplicate or late request is rejected. A client whose request is
// rejected starts a new session.

// Session epochs with a special meaning.
const (
	firstEpoch = 0  // a full fetch, which may begin a session
	finalEpoch = -1 // a full fetch, which ends the session
)

func nextEpoch(epoch int32) int32 { return epoch%math.MaxInt32 + 1 }

// A fetchSession is the state of one client's incremental fetches.
type fetchSession struct {
	id    int32
	owner string // the principal that created the session; no other can use it
	byID  bool   // topics are named by their ids

	created, lastUsed time.Time // guarded by fetchSessions.mu
	size              int       // len(parts), as included in the cache's total; guarded by fetchSessions.mu

	mu        sync.Mutex
	epoch     int32 // expected in the next request
	parts     map[partKey]*sessionPart
	limitSum  int            // sum of the byte limits of all partitions
	order     []*sessionPart // the partitions that are not idle (fetch_idle.go), in reading order
	idle      topics.Watchlist[*sessionPart]
	rechecked time.Time // when the idle partitions were last read
	revision  uint64    // [topics.Registry.Revision] at that time
}

// A sessionPart is a partition of a session. Its fields are guarded by the mu of
// the session.
type sessionPart struct {
	key               partKey
	params            fetchParams
	part              *topics.Partition // result of the last lookup
	sentHW, sentStart atomic.Int64      // high watermark and log start offset last sent to the client; read without mu
	removed           bool              // the client has removed it from the session
	idle              bool              // see fetch_idle.go
	served            bool              // has records in the response that is being built
	visibleBytes      int64             // [topics.Partition.VisibleBytes] when the partition became idle
}

func (m *sessionPart) fetchPart() fetchPart {
	return fetchPart{partKey: m.key, fetchParams: m.params, part: m.part, cached: m, visibleBytes: m.visibleBytes}
}

// create creates a session from a full fetch, if the session cache has capacity for it.
func (ss *fetchSessions) create(f *fetchOp, principal string) {
	s := &fetchSession{owner: principal, byID: byID(f.req), epoch: 1, parts: make(map[partKey]*sessionPart, len(f.parts))}
	for i := range f.parts {
		p := &f.parts[i]
		p.cached = s.put(p.partKey, p.fetchParams)
		p.cached.part = p.part
	}
	if ss.insert(s, time.Now()) {
		f.session = s
		return
	}
	for i := range f.parts {
		f.parts[i].cached = nil
	}
}

// put stores the client's parameters for a partition, and adds the partition if it is new.
func (s *fetchSession) put(k partKey, w fetchParams) *sessionPart {
	p := s.parts[k]
	if p == nil {
		p = &sessionPart{key: k}
		p.sentHW.Store(-1)
		p.sentStart.Store(-1)
		s.parts[k] = p
		s.order = append(s.order, p)
	}
	s.wake(p)
	s.limitSum += w.limit() - p.params.limit()
	p.params = w
	return p
}

// resume continues the session of an incremental fetch, and fills f.parts from it.
func (ss *fetchSessions) resume(f *fetchOp, principal string) (code int16) {
	now := time.Now()
	s := ss.use(f.req.SessionID, now)
	if s == nil || s.owner != principal {
		return kerr.FetchSessionIDNotFound.Code
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.byID != byID(f.req):
		return kerr.FetchSessionTopicIDError.Code
	case s.epoch != f.req.SessionEpoch:
		return kerr.InvalidFetchSessionEpoch.Code
	}
	s.epoch = nextEpoch(s.epoch)
	s.change(f.req)
	s.recheckIdle(f, now)
	s.takeChanged()
	alive := ss.resized(s, len(s.parts))
	if !alive && len(s.parts) > 0 {
		return kerr.FetchSessionIDNotFound.Code // the cache is full: the client starts over
	}
	if alive {
		f.session = s
	}
	f.partCount, f.limitSum = len(s.parts), s.limitSum
	f.allocParts(len(s.order))
	for _, m := range s.order {
		if m.part == nil || m.part.Gone() != nil {
			m.part = f.api.find(f.req, m.key)
		}
		f.parts = append(f.parts, m.fetchPart())
	}
	return 0
}

// change adds, updates and removes partitions as the request specifies. The caller holds mu.
func (s *fetchSession) change(req *kmsg.FetchRequest) {
	eachRequested(req, func(k partKey, w fetchParams) { s.put(k, w) })
	forgotten := false
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, partition := range t.Partitions {
			k := keyOf(req, t.Topic, t.TopicID, partition)
			if p := s.parts[k]; p != nil {
				p.removed, forgotten = true, true
				s.wake(p)
				s.limitSum -= p.params.limit()
				delete(s.parts, k)
			}
		}
	}
	if forgotten {
		s.order = slices.DeleteFunc(s.order, func(p *sessionPart) bool { return p.removed })
	}
}

// trimUnchanged removes the unchanged partitions from an incremental response and records what the client is sent. It
// moves the partitions that got records to the end of the order, so that the others are read first next time.
func (s *fetchSession) trimUnchanged(f *fetchOp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	some := f.parts[:0]
	for i := range f.parts {
		p := &f.parts[i]
		m := p.cached
		// After an error both values are -1, so the next result counts as changed.
		hw, start := m.sentHW.Swap(p.hw), m.sentStart.Swap(p.logStart)
		changed := f.full || p.code != 0 || p.diverged != nil || p.preferred != 0 || p.bytes() > 0 || p.hw != hw || p.logStart != start
		if !changed {
			s.markIdle(f, p)
			continue
		}
		m.served = p.slice.Len() > 0
		some = append(some, *p)
	}
	f.parts = some
	s.reorder()
}

// reorder removes the idle partitions from s.order, and moves the partitions that got records to its end.
func (s *fetchSession) reorder() {
	var served []*sessionPart
	all := s.order
	s.order = s.order[:0]
	for _, m := range all {
		switch {
		case m.idle:
		case m.served:
			m.served, served = false, append(served, m)
		default:
			s.order = append(s.order, m)
		}
	}
	s.order = append(s.order, served...)
}
