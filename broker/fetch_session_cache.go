// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/server"
)

// sessionAge is how long a session is safe from another that wants its place:
// from its last use, or if the other is larger from its beginning.
const sessionAge = 2 * time.Minute

// maxSessionParts bounds the partitions of all sessions together. Each takes some
// 200 bytes.
const maxSessionParts = 500_000

// fetchSessions has the sessions. Lock order: a session's mu, its own, a partition's.
type fetchSessions struct {
	slots int

	mu    sync.Mutex
	byID  map[int32]*fetchSession
	parts int // of all sessions
}

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, byID: make(map[int32]*fetchSession)}
}

// insert gives s an id and a place, that of another if all are taken. A follower gets one in any case.
func (ss *fetchSessions) insert(s *fetchSession, now time.Time) bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s.size = len(s.order)
	for ss.parts+s.size > maxSessionParts {
		if s.size > maxSessionParts || !ss.evictLocked(s.size, now) {
			return false
		}
	}
	if len(ss.byID) >= ss.slots && !ss.evictLocked(s.size, now) && s.owner != server.Peer {
		return false
	}
	for s.id == 0 || ss.byID[s.id] != nil {
		s.id = 1 + rand.Int32N(math.MaxInt32)
	}
	s.began, s.used = now, now
	ss.byID[s.id] = s
	ss.parts += s.size
	return true
}

// evictLocked makes room for a session of size partitions: it ends the one that
// was not used for longest, if that is long, else the smallest of those that are
// old, if that is smaller.
func (ss *fetchSessions) evictLocked(size int, now time.Time) bool {
	var idle, small *fetchSession
	for _, s := range ss.byID {
		if idle == nil || s.used.Before(idle.used) {
			idle = s
		}
		if now.Sub(s.began) > sessionAge && (small == nil || s.size < small.size) {
			small = s
		}
	}
	switch {
	case idle != nil && now.Sub(idle.used) > sessionAge:
		ss.removeLocked(idle)
	case small != nil && small.size < size:
		ss.removeLocked(small)
	default:
		return false
	}
	return true
}

func (ss *fetchSessions) removeLocked(s *fetchSession) {
	if ss.byID[s.id] == s {
		delete(ss.byID, s.id)
		ss.parts -= s.size
		s.idle.Close()
	}
}

// remove ends a session.
func (ss *fetchSessions) remove(id int32, principal string) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s := ss.byID[id]; s != nil && s.owner == principal {
		ss.removeLocked(s)
	}
}

// use finds a session and notes that it is used.
func (ss *fetchSessions) use(id int32, now time.Time) *fetchSession {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.byID[id]
	if s != nil {
		s.used = now
	}
	return s
}

// resized counts the partitions that a session has now. It ends one that has none,
// or for which there is no room.
func (ss *fetchSessions) resized(s *fetchSession, size int) (alive bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.byID[s.id] != s {
		return false
	}
	ss.parts += size - s.size
	s.size = size
	if size == 0 || ss.parts > maxSessionParts {
		ss.removeLocked(s)
	}
	return ss.byID[s.id] == s
}
