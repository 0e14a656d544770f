// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state/internal/keyenc"
)

// FindSessions scans the sessions of key that end at earliestEnd or later and start at latestStart or
// earlier, in order of end, then start: those that may be merged with one from earliestEnd + gap to
// latestStart - gap. The scan sees the store as it is at this call, open layer included, and no later
// changes. It must be closed unless it is read to its end.
func (s *SessionStore[K, V]) FindSessions(key K, earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	if held, ok := s.keys.heldScan(&s.c, key, earliestEnd, math.MaxInt64, latestStart, o, func(lo, hi int64) (span, error) {
		return s.span(s.c.clock, opt.Some(key), opt.Some(key), lo, hi, math.MaxInt64)
	}); ok {
		return &SessionScan[K, V]{keyScan: held, s: s}
	}
	return s.FindRange(opt.Some(key), opt.Some(key), earliestEnd, latestStart, o)
}

// AppendSessions appends the sessions of a forward FindSessions to dst. Recent sessions are in memory:
// then it allocates nothing and reads neither layers nor base.
func (s *SessionStore[K, V]) AppendSessions(dst []Row[V], key K, earliestEnd, latestStart int64) ([]Row[V], error) {
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return dst, err
	}
	lo, _, ok := s.c.clock.live(earliestEnd, math.MaxInt64)
	if !ok {
		return dst, nil
	}
	for {
		rows, end, err := s.c.heldRows(k, lo, math.MaxInt64, func(hi int64) (span, error) {
			return s.span(s.c.clock, opt.Some(key), opt.Some(key), lo, hi, math.MaxInt64)
		})
		if err != nil {
			return dst, err
		}
		if dst = appendHeld(dst, rows, latestStart); end == math.MaxInt64 {
			return dst, nil
		}
		lo = end + 1
	}
}

// appendAt appends the sessions of an encoded key that contain the time at. Release calls it for sessions that are
// hardly read again, so it does not keep them on the shelf for longer.
func (s *SessionStore[K, V]) appendAt(dst []Row[V], k []byte, at int64) ([]Row[V], error) {
	if rows, ok := s.c.shelf.peekFrom(s.c.hash(k), k, at); ok {
		return appendHeld(dst, rows, at), nil
	}
	key, err := s.keys.Decode(k)
	if err != nil {
		return dst, s.c.failed(err)
	}
	return s.AppendSessions(dst, key, at, at)
}

func appendHeld[V any](dst []Row[V], rows []heldRow[V], latestStart int64) []Row[V] {
	for i := range rows {
		if r := &rows[i]; r.rest <= latestStart {
			dst = append(dst, Row[V]{Start: r.rest, End: r.time, Value: r.value, Timestamp: r.timestamp})
		}
	}
	return dst
}

// Fetch is FindSessions for all sessions of key.
func (s *SessionStore[K, V]) Fetch(key K, o Order) *SessionScan[K, V] {
	return s.FindSessions(key, math.MinInt64, math.MaxInt64, o)
}

// FindRange is FindSessions for the keys from first to last, both included, which compare as in
// [KeyValueStore.Range]. An absent bound leaves that end open. The sessions are in the order of the base: by
// segment of their end, encoded key, end, start. A segment is half of the retention, but at least a
// minute.
func (s *SessionStore[K, V]) FindRange(first, last opt.V[K], earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return s.scan(s.c.openTimed(o, func(k *clock) (span, error) {
		return s.span(k, first, last, earliestEnd, math.MaxInt64, latestStart)
	}))
}

func (s *SessionStore[K, V]) scan(rows *rowScan[V]) *SessionScan[K, V] {
	return &SessionScan[K, V]{keyScan: keyScan[K, V]{rows: rows}, s: s}
}

// All is FindRange without bounds.
func (s *SessionStore[K, V]) All(o Order) *SessionScan[K, V] {
	return s.FindRange(opt.None[K](), opt.None[K](), math.MinInt64, math.MaxInt64, o)
}

// span returns the span of the sessions of some keys and times, without those that have expired by k.
func (s *SessionStore[K, V]) span(k *clock, first, last opt.V[K], earliestEnd, latestEnd, latestStart int64) (span, error) {
	keys, err := s.keys.escapedBounds(first, last)
	if err != nil {
		return span{}, err
	}
	lo, hi, ok := k.live(earliestEnd, latestEnd)
	if !ok {
		return span{}, nil
	}
	sp := span{accept: acceptSessions(s.layout, lo, latestEnd, latestStart, keys)}
	sp.segments(k, lo, hi, keys)
	return sp, nil
}

// acceptSessions selects the sessions that end in [lo, hi] and start at latestStart or earlier, of some keys.
func acceptSessions(layout keyenc.Session, lo, hi, latestStart int64, keys escapedKeys) func(row []byte) bool {
	return func(row []byte) bool {
		if len(row) < layout.Least() {
			return true // damaged: decode reports it
		}
		end := layout.Time(row)
		return end >= lo && end <= hi && layout.Start(row) <= latestStart && keys.has(row[8:])
	}
}

// Committed returns the committed view. Any goroutine may call it.
func (s *SessionStore[K, V]) Committed() SessionView[K, V] { return SessionView[K, V]{s} }

// A SessionView reads what is committed in a session store: the base and the committed layers, with the
// observed time of that commit. It takes no lock of the store, and any number of goroutines may use it
// beside the worker.
type SessionView[K, V any] struct {
	s *SessionStore[K, V] // only fields that never change, and stack.view
}

// FindSessions is [SessionStore.FindSessions] over what is committed: all of one commit, and nothing of
// the next.
func (v SessionView[K, V]) FindSessions(key K, earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	return v.FindRange(opt.Some(key), opt.Some(key), earliestEnd, latestStart, o)
}

// FindRange is [SessionStore.FindRange] over what is committed.
func (v SessionView[K, V]) FindRange(first, last opt.V[K], earliestEnd, latestStart int64, o Order) *SessionScan[K, V] {
	s := v.s
	return s.scan(s.c.openTimedView(o, func(k *clock) (span, error) {
		return s.span(k, first, last, earliestEnd, math.MaxInt64, latestStart)
	}))
}

// A SessionScan reads sessions of a store. It belongs to one goroutine. Use it like a [WindowScan].
type SessionScan[K, V any] struct {
	keyScan[K, V]
	s          *SessionStore[K, V]
	start, end int64
}

// Next moves to the next session. It returns false at the end or after an error, which Err returns; the
// scan has then freed its resources.
func (sc *SessionScan[K, V]) Next() bool {
	if r := sc.rows.nextHeld(); r != nil {
		sc.start, sc.end = r.rest, r.time
		return true
	}
	if !sc.rows.next() {
		return false
	}
	var err error
	if sc.key, sc.start, sc.end, err = sc.s.decode(sc.rows.key); err != nil {
		sc.rows.fail(err)
	}
	return err == nil
}

// Start returns the session's first ms since the Unix epoch.
func (sc *SessionScan[K, V]) Start() int64 { return sc.start }

// End returns the session's last ms since the Unix epoch, which is part of the session.
func (sc *SessionScan[K, V]) End() int64 { return sc.end }
