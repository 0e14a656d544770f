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

// Incremental fetch sessions (KIP-227): the broker remembers what a client asks
// for, the client sends only what has changed, and is told only of partitions with
// news. A session is one client's; each of its requests has the epoch after the
// last one's, so that a request that comes twice, or too late, is refused. Clients
// that are refused begin anew.

// Epochs of sessions that mean something else.
const (
	firstEpoch = 0  // a full fetch, which may begin a session
	finalEpoch = -1 // a full fetch, which ends the session
)

func nextEpoch(epoch int32) int32 { return epoch%math.MaxInt32 + 1 }

// A fetchSession is one session.
type fetchSession struct {
	id    int32
	owner string // a principal: to others the session does not exist
	byID  bool   // topics are named by their ids

	began, used time.Time // guarded by the mu of fetchSessions
	size        int       // of parts, as counted there; guarded by it too

	mu       sync.Mutex
	epoch    int32 // of the next request
	parts    map[partKey]*sessionPart
	room     int            // the sum of their limits
	order    []*sessionPart // those that are not idle
	idle     topics.Watchlist[*sessionPart]
	reviewed time.Time // when the idle ones were last read
	revision uint64    // of the partitions then
}

// A sessionPart is a partition of a session. Its fields are guarded by the mu of
// the session.
type sessionPart struct {
	key               partKey
	want              wanted
	part              *topics.Partition // as found the last time
	toldHW, toldStart atomic.Int64      // the high watermark and the log start offset that the client was told; read without mu
	gone              bool              // no longer in the session
	idle              bool              // see fetch_idle.go
	served            bool              // with records, by the answer that is being made
	seen              int64             // as in fetchPart, when it became idle
}

func (m *sessionPart) fetchPart() fetchPart {
	return fetchPart{partKey: m.key, wanted: m.want, part: m.part, member: m, seen: m.seen}
}

// begin makes a session of a full fetch, if there is room for one.
func (ss *fetchSessions) begin(f *fetching, principal string) {
	s := &fetchSession{owner: principal, byID: byID(f.req), epoch: 1, parts: make(map[partKey]*sessionPart, len(f.parts))}
	for i := range f.parts {
		p := &f.parts[i]
		p.member = s.put(p.partKey, p.wanted)
		p.member.part = p.part
	}
	if ss.insert(s, time.Now()) {
		f.session = s
		return
	}
	for i := range f.parts {
		f.parts[i].member = nil
	}
}

// put notes what the client wants of a partition, which it adds if need be.
func (s *fetchSession) put(k partKey, w wanted) *sessionPart {
	p := s.parts[k]
	if p == nil {
		p = &sessionPart{key: k}
		p.toldHW.Store(-1)
		p.toldStart.Store(-1)
		s.parts[k] = p
		s.order = append(s.order, p)
	}
	s.disturb(p)
	s.room += w.room() - p.want.room()
	p.want = w
	return p
}

// resume takes up the session of an incremental fetch.
func (ss *fetchSessions) resume(f *fetching, principal string) (code int16) {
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
	s.review(f, now)
	s.takeChanged()
	alive := ss.resized(s, len(s.parts))
	if !alive && len(s.parts) > 0 {
		return kerr.FetchSessionIDNotFound.Code // no room: the client begins anew
	}
	if alive {
		f.session = s
	}
	f.asked, f.room = len(s.parts), s.room
	f.makeRoom(len(s.order))
	for _, m := range s.order {
		if m.part == nil || m.part.Gone() != nil {
			m.part = f.api.find(f.req, m.key)
		}
		f.parts = append(f.parts, m.fetchPart())
	}
	return 0
}

// change adds and forgets partitions as a request says. The mu is held.
func (s *fetchSession) change(req *kmsg.FetchRequest) {
	eachWanted(req, func(k partKey, w wanted) { s.put(k, w) })
	forgotten := false
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, partition := range t.Partitions {
			k := keyOf(req, t.Topic, t.TopicID, partition)
			if p := s.parts[k]; p != nil {
				p.gone, forgotten = true, true
				s.disturb(p)
				s.room -= p.want.room()
				delete(s.parts, k)
			}
		}
	}
	if forgotten {
		s.order = slices.DeleteFunc(s.order, func(p *sessionPart) bool { return p.gone })
	}
}

// news decides which partitions the client is told of, notes what it was told, and
// puts those that got records behind the others: they wait longest the next time.
func (s *fetchSession) news(f *fetching) {
	s.mu.Lock()
	defer s.mu.Unlock()
	some := f.parts[:0]
	for i := range f.parts {
		p := &f.parts[i]
		m := p.member
		hw, start := m.toldHW.Swap(p.hw), m.toldStart.Swap(p.logStart) // -1 with an error: what comes after it is news
		news := f.full || p.code != 0 || p.diverged != nil || p.nearest != 0 || p.bytes() > 0 || p.hw != hw || p.logStart != start
		if !news {
			s.setAside(f, p)
			continue
		}
		m.served = p.slice.Len() > 0
		some = append(some, *p)
	}
	f.parts = some
	s.reorder()
}

// reorder takes idle partitions out of order, and moves served ones to its end.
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
