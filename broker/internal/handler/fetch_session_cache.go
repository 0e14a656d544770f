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

// evictionAge is how long a session is protected from eviction. Any new session may evict a session that has been
// unused for this long. A larger new session may also evict one that was created this long ago.
const evictionAge = 2 * time.Minute

// maxSessionParts limits the total number of partitions in all sessions. Each partition takes about 200 bytes.
const maxSessionParts = 500_000

// fetchSessions is the cache of fetch sessions. Lock order: fetchSession.mu, then fetchSessions.mu.
type fetchSessions struct {
	slots int

	mu                sync.Mutex
	byID              map[int32]*fetchSession
	parts             int             // the number of partitions in all sessions
	removed           []*fetchSession // sessions removed while mu is held; see [fetchSessions.unlock]
	evicted, rejected uint64
}

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, byID: make(map[int32]*fetchSession)}
}

// insert gives s an id and adds it to the cache, evicting other sessions if necessary. It reports whether s fits.
func (ss *fetchSessions) insert(s *fetchSession, now time.Time) bool {
	ss.mu.Lock()
	defer ss.unlock()
	s.size = len(s.order)
	if !ss.evictForLocked(s, now) {
		ss.rejected++
		return false
	}
	for s.id == 0 || ss.byID[s.id] != nil {
		s.id = 1 + rand.Int32N(math.MaxInt32)
	}
	s.created, s.lastUsed = now, now
	ss.byID[s.id] = s
	ss.parts += s.size
	return true
}

// evictForLocked evicts as many sessions as are needed to make room for s, and reports whether s fits. It evicts none
// if s would not fit even then. A follower's session may exceed the limit on the number of sessions.
func (ss *fetchSessions) evictForLocked(s *fetchSession, now time.Time) bool {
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

// evictableLocked returns the sessions that a new session may evict, in the order of eviction. size is the new
// session's partition count. Unused sessions come first, starting with the least recently used. Old sessions that are
// smaller than the new one follow, starting with the smallest.
func (ss *fetchSessions) evictableLocked(size int, now time.Time) []*fetchSession {
	var unused, smaller []*fetchSession
	for _, s := range ss.byID {
		if now.Sub(s.lastUsed) > evictionAge {
			unused = append(unused, s)
		} else if now.Sub(s.created) > evictionAge && s.size < size {
			smaller = append(smaller, s)
		}
	}
	slices.SortFunc(unused, func(a, b *fetchSession) int { return a.lastUsed.Compare(b.lastUsed) })
	slices.SortFunc(smaller, func(a, b *fetchSession) int { return a.size - b.size })
	return append(unused, smaller...)
}

// removeLocked removes a session from the cache. The caller must release mu with [fetchSessions.unlock].
func (ss *fetchSessions) removeLocked(s *fetchSession) {
	delete(ss.byID, s.id)
	ss.parts -= s.size
	ss.removed = append(ss.removed, s)
}

// unlock releases mu, and then stops watching the idle partitions of removed sessions. The second step takes the lock
// of each partition. It happens outside mu, so that the fetches of other sessions need not wait for those locks.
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

// counts returns the metrics of the cache.
func (ss *fetchSessions) counts() (sessions, parts int, evicted, rejected uint64) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return len(ss.byID), ss.parts, ss.evicted, ss.rejected
}

// use returns a session, or nil, and updates the time of its last use.
func (ss *fetchSessions) use(id int32, now time.Time) *fetchSession {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.byID[id]
	if s != nil {
		s.lastUsed = now
	}
	return s
}

// resized updates the partition count of a session. It removes the session if it is empty or exceeds the cache's
// capacity.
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
