// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"math"
	"math/rand/v2"
	"slices"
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

// fetchSessions has the sessions. Lock order: a session's mu, then its own.
type fetchSessions struct {
	slots int

	mu               sync.Mutex
	byID             map[int32]*fetchSession
	parts            int             // of all sessions
	removed          []*fetchSession // since mu was taken
	evicted, refused uint64
}

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, byID: make(map[int32]*fetchSession)}
}

// insert gives s an id and a place, that of others if there is no room.
func (ss *fetchSessions) insert(s *fetchSession, now time.Time) bool {
	ss.mu.Lock()
	defer ss.unlock()
	s.size = len(s.order)
	if !ss.makeRoomLocked(s, now) {
		ss.refused++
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

// makeRoomLocked evicts as many sessions as s needs, or none if it would not fit even then. A follower needs no free slot.
func (ss *fetchSessions) makeRoomLocked(s *fetchSession, now time.Time) bool {
	excess := ss.parts + s.size - maxSessionParts
	if excess <= 0 && len(ss.byID) < ss.slots {
		return true
	}
	victims := ss.evictableLocked(s.size, now)
	for i, last := range victims {
		if excess -= last.size; excess <= 0 {
			for _, v := range victims[:i+1] {
				ss.removeLocked(v)
				ss.evicted++
			}
			return true
		}
	}
	return excess <= 0 && s.owner == server.Peer
}

// evictableLocked returns the sessions that give way to one of size partitions: first the unused ones from the longest
// unused, then those that are old and smaller, from the smallest.
func (ss *fetchSessions) evictableLocked(size int, now time.Time) []*fetchSession {
	var unused, smaller []*fetchSession
	for _, s := range ss.byID {
		if now.Sub(s.used) > sessionAge {
			unused = append(unused, s)
		} else if now.Sub(s.began) > sessionAge && s.size < size {
			smaller = append(smaller, s)
		}
	}
	slices.SortFunc(unused, func(a, b *fetchSession) int { return a.used.Compare(b.used) })
	slices.SortFunc(smaller, func(a, b *fetchSession) int { return a.size - b.size })
	return append(unused, smaller...)
}

// removeLocked ends a session of the cache. The caller releases mu by unlock.
func (ss *fetchSessions) removeLocked(s *fetchSession) {
	delete(ss.byID, s.id)
	ss.parts -= s.size
	ss.removed = append(ss.removed, s)
}

// unlock releases mu, and then the idle partitions of removed sessions. That takes each partition's lock, for which the
// fetches of other sessions must not wait.
func (ss *fetchSessions) unlock() {
	removed := ss.removed
	ss.removed = nil
	ss.mu.Unlock()
	for _, s := range removed {
		s.idle.Close()
	}
}

// remove ends a session.
func (ss *fetchSessions) remove(id int32, principal string) {
	ss.mu.Lock()
	defer ss.unlock()
	if s := ss.byID[id]; s != nil && s.owner == principal {
		ss.removeLocked(s)
	}
}

// counts returns the figures of the cache.
func (ss *fetchSessions) counts() (sessions, parts int, evicted, refused uint64) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return len(ss.byID), ss.parts, ss.evicted, ss.refused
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
	defer ss.unlock()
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
