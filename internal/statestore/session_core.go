// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// KindSession is the [Core.Kind] of a [SessionStore].
const KindSession = "session"

// SessionOptions configure a session store.
type SessionOptions struct {
	// Gap is the inactivity gap in ms. The store only records it.
	Gap int64
	// Retention is how long sessions are kept, in ms: a session expires once the observed time is Retention or more
	// after its end. 0: sessions are kept forever.
	Retention int64
	// Needed and UntilReleased are as in [WindowOptions].
	Needed        int64
	UntilReleased bool
	// Brief lets EachDirty skip sessions that were put and removed since the last commit began. The store can then
	// reuse their memory at once.
	Brief bool
}

// A SessionCore is the [Core] of a [SessionStore].
type SessionCore struct {
	timedCore
	options SessionOptions
	rows    keyenc.Session
	ended   rowList // reused by release
}

var _ interface {
	Timed
	Readable
} = (*SessionCore)(nil)

func newSessionCore(name string, keys, values Codec, rows *slab.Type, o SessionOptions, base BackingStore, opt Options) *SessionCore {
	length := keyenc.SegmentLength(o.Retention)
	s := &SessionCore{options: o, rows: keyenc.Session(length)}
	s.init(name, keys, values, rows, base, opt, newClock(s.rows, keptFor(o.Retention, o.Needed), length))
	if s.ended = s.newRows(); o.UntilReleased {
		s.hold()
	}
	s.useKeyCache(o.Needed)
	s.keyCache.sessions, s.keyCache.reuseEntries = true, o.Brief
	return s
}

func (s *SessionCore) sessions() *SessionCore { return s }

// Kind implements [Core].
func (s *SessionCore) Kind() string { return KindSession }

// Serdes implements [Core]. The result has the names of the serdes of key and value, the gap, and the length of the
// time segments. That length is part of the format because the stored keys begin with the segment's number.
func (s *SessionCore) Serdes() string {
	return fmt.Sprintf("%s,%s,gap=%d,segment=%d", s.keys.name, s.values.name, s.options.Gap, int64(s.rows))
}

// Options returns the options that the store was opened with.
func (s *SessionCore) Options() SessionOptions { return s.options }

// Several methods below take a key and an error, so that the results of [typedKeys.encode] can be passed directly. If
// that error is not nil, they return it.

func (s *SessionCore) cellOf(key []byte, err error, start, end int64) (*entry, error) {
	if err := s.ready(err); err != nil {
		return nil, err
	}
	s.keyBuf = s.rows.Append(s.keyBuf[:0], key, end, start)
	return s.rowCell(end)
}

// put sets a session to the value in s.passed, or removes it if ok is false.
func (s *SessionCore) put(key []byte, err error, start, end int64, ok bool, timestamp int64) (bool, error) {
	if err := s.ready(err); err != nil {
		return false, err
	}
	s.keyBuf = s.rows.Append(s.keyBuf[:0], key, end, start)
	return s.putRow(key, end, start, ok && !s.values.isNull(s.passed), timestamp)
}

// findKey opens a scan of one key. The rows may come from the store's per-key cache (keycache.go).
func (s *SessionCore) findKey(key bounds, earliestEnd, latestStart int64, o Order) *rowScan {
	if key.err == nil {
		if held := s.copyCached(key.first, earliestEnd, math.MaxInt64, latestStart, o, func(lo, hi int64) (span, error) {
			return s.span(s.clock, key, lo, hi, math.MaxInt64)
		}); held != nil {
			return held
		}
	}
	return s.scan(key, earliestEnd, latestStart, o)
}

func (s *SessionCore) scan(keys bounds, earliestEnd, latestStart int64, o Order) *rowScan {
	return s.openTimed(o, func(k *clock) (span, error) { return s.span(k, keys, earliestEnd, math.MaxInt64, latestStart) })
}

func (s *SessionCore) scanCommitted(keys bounds, earliestEnd, latestStart int64, o Order) *rowScan {
	return s.openTimedView(o, func(k *clock) (span, error) { return s.span(k, keys, earliestEnd, math.MaxInt64, latestStart) })
}

// eachPage passes the sessions of a key that end at earliestEnd or later to the given function, in chunks that fit in
// memory.
func (s *SessionCore) eachPage(key []byte, err error, earliestEnd int64, take func(rowList)) error {
	if err := s.ready(err); err != nil {
		return err
	}
	for lo, _, more := s.clock.live(earliestEnd, math.MaxInt64); more; {
		rows, end, err := s.cachedRows(key, lo, math.MaxInt64, func(hi int64) (span, error) {
			return s.span(s.clock, oneKeyOnly(key), lo, hi, math.MaxInt64)
		})
		if err != nil {
			return err
		}
		take(rows)
		lo, more = end+1, end < math.MaxInt64
	}
	return nil
}

// span returns the key ranges to scan for the given keys and times. It leaves out the sessions that have expired
// according to k.
func (s *SessionCore) span(k *clock, b bounds, earliestEnd, latestEnd, latestStart int64) (span, error) {
	keys, err := s.escapedBounds(b)
	if err != nil {
		return span{}, err
	}
	lo, hi, ok := k.live(earliestEnd, latestEnd)
	if !ok {
		return span{}, nil
	}
	sp := span{accept: acceptSessions(s.rows, lo, latestEnd, latestStart, keys)}
	sp.segments(k, lo, hi, keys)
	return sp, nil
}

// acceptSessions returns a filter for the sessions of the given keys that end in [lo, hi] and start at latestStart or
// earlier.
func acceptSessions(layout keyenc.Session, lo, hi, latestStart int64, keys escapedKeys) func(row []byte) bool {
	return func(row []byte) bool {
		if len(row) < layout.Least() {
			return true // damaged: decode reports it
		}
		end := layout.Time(row)
		return end >= lo && end <= hi && layout.Start(row) <= latestStart && keys.has(row[8:])
	}
}
