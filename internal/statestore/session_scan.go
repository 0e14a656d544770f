// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/opt"
)

// FindSessions scans the sessions of key that end at earliestEnd or later and start at latestStart or earlier, in order
// of end, then start. To find the sessions that a record at time t joins together, pass t-gap and t+gap. The scan sees
// the store as it is at this call, including uncommitted changes. It must be closed unless it is read to its end.
func (s *SessionStore[K, V]) FindSessions(key K, earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return s.scan(s.c.findKey(s.keys.only(key), earliestEnd, latestStart, o))
}

// AppendSessions appends the sessions of a forward FindSessions to dst. For recent sessions, which are in memory, it
// allocates nothing and reads neither write buffers nor backing store.
func (s *SessionStore[K, V]) AppendSessions(dst []Row[V], key K, earliestEnd, latestStart int64) ([]Row[V], error) {
	k, err := s.keys.encode(key)
	err = s.c.eachPage(k, err, earliestEnd, func(page rowList) {
		rows := slab.Elements[typedRow[V]](page.Slice)
		for i := range rows {
			if r := &rows[i]; r.head.rest <= latestStart {
				dst = append(dst, Row[V]{Start: r.head.rest, End: r.head.time, Value: r.value, Timestamp: r.head.timestamp})
			}
		}
	})
	return dst, err
}

// Fetch is FindSessions for all sessions of key.
func (s *SessionStore[K, V]) Fetch(key K, o Order) *SessionScan[K, V] {
	return s.FindSessions(key, math.MinInt64, math.MaxInt64, o)
}

// FindRange is FindSessions for the keys from first to last, both included, which compare as in [KeyValueStore.Range].
// An absent bound leaves that end open. The sessions are sorted by the time segment of their end, then by encoded key,
// end and start. A segment is half of the retention, but at least a minute.
func (s *SessionStore[K, V]) FindRange(first, last opt.V[K], earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return s.scan(s.c.scan(s.keys.bounds(first, last), earliestEnd, latestStart, o))
}

func (s *SessionStore[K, V]) scan(rows *rowScan) *SessionScan[K, V] {
	return &SessionScan[K, V]{keyScan[K, V]{rows: rows, store: &s.c.core}, timedScan{store: &s.c.timedCore}}
}

// All is FindRange without bounds.
func (s *SessionStore[K, V]) All(o Order) *SessionScan[K, V] {
	return s.FindRange(opt.None[K](), opt.None[K](), math.MinInt64, math.MaxInt64, o)
}

// Committed returns the committed view. It is safe for concurrent use.
func (s *SessionStore[K, V]) Committed() SessionView[K, V] { return SessionView[K, V]{s} }

// A SessionView reads a session store as of its last commit. It takes no lock, and other goroutines may use it while
// the store's worker runs.
type SessionView[K, V any] struct {
	s *SessionStore[K, V] // only its immutable fields and stack.view are read
}

// FindSessions is [SessionStore.FindSessions] over a snapshot of exactly one commit.
func (v SessionView[K, V]) FindSessions(key K, earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return v.FindRange(opt.Some(key), opt.Some(key), earliestEnd, latestStart, o)
}

// FindRange is [SessionStore.FindRange] over a snapshot of exactly one commit.
func (v SessionView[K, V]) FindRange(first, last opt.V[K], earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return v.s.scan(v.s.c.scanCommitted(v.s.keys.bounds(first, last), earliestEnd, latestStart, o))
}
