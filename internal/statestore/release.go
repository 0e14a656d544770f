// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// An operator that emits final results needs each window or session once more after it has ended. Release returns such
// rows, and lets them expire afterwards. It finds them in an index by time (core_waiting.go), or else by a scan.

// A releaser receives a released row: its encoded key, the two numbers that [rowLayout] calls Time and Rest, its value
// and its timestamp.
type releaser = func(key []byte, time, rest int64, v slab.Ref, timestamp int64) error

// release is [WindowStore.Release].
func (s *WindowCore) release(to int64, fn releaser) error {
	if s.clock.releaseIfNoneDue(to) {
		return nil
	}
	switch {
	case s.slicing == nil:
		return s.releaseRows(to, fn)
	case s.slicing.sliding:
		return s.releaseSliding(to, fn)
	}
	return s.releaseSlices(to, fn)
}

// releaseRows releases the own rows of windows.
func (s *WindowCore) releaseRows(to int64, fn releaser) error {
	hasEnded := func(waitingRow) (bool, error) { return true, nil }
	give := func(r waitingRow) error {
		v, timestamp, ok, err := s.read(r.key, slice{last: r.time})
		if err != nil || !ok {
			return err
		}
		return fn(r.key, r.time, 0, v, timestamp)
	}
	return s.clock.releaseAll(to, hasEnded, s.prepare, give, func(after int64) error {
		if s.slicing != nil {
			return s.releaseScanned(s.scanWhere(after+1, true), to, fn)
		}
		return s.releaseScanned(s.scan(bounds{}, after+1, math.MaxInt64, Forward), to, fn)
	})
}

// releaseScanned releases the scanned rows up to the given time, and adds the later ones to the index.
func (s *timedCore) releaseScanned(rows *rowScan, to int64, fn releaser) error {
	defer rows.close() //nolint:errcheck // rows.err is returned
	for at := (timedScan{store: s}); ; {
		key, _, ok := at.next(rows)
		switch {
		case !ok:
			return rows.err
		case at.time > to:
			s.clock.waiting.add(at.time, key)
		default:
			if err := fn(key, at.time, at.rest, rows.value, rows.timestamp); err != nil {
				return err
			}
		}
	}
}

// prepare prefetches up to prefetchKeys rows, and reads the uncached ones in one batch.
func (s *WindowCore) prepare(rows []waitingRow) {
	if s.keyCache != nil {
		s.prefetchEnded(rows)
		return
	}
	read, _ := s.readTogether(len(rows), func(i int) { // the lookup of the row returns the error
		s.keyBuf = s.rows.Append(s.keyBuf[:0], rows[i].key, rows[i].time, 0)
	})
	s.misses.Batched += int64(read)
}

// release is [SessionStore.Release].
func (s *SessionCore) release(to int64, fn releaser) error {
	if s.clock.releaseIfNoneDue(to) {
		return nil
	}
	hasEnded := func(r waitingRow) (ended bool, err error) {
		err = s.findEnded(r)
		for i := range s.ended.Len() {
			if end := s.ended.at(i).time; end > r.time { // the session has grown
				s.clock.waiting.add(end, r.key)
			} else {
				ended = true
			}
		}
		return ended, err
	}
	give := func(r waitingRow) error {
		err := s.findEnded(r)
		for i := 0; err == nil && i < s.ended.Len(); i++ {
			if row := s.ended.at(i); row.time <= r.time {
				err = fn(r.key, row.time, row.rest, row.value(), row.timestamp)
			}
		}
		return err
	}
	return s.clock.releaseAll(to, hasEnded, s.prefetchEnded, give, func(after int64) error {
		return s.releaseScanned(s.scan(bounds{}, after+1, math.MaxInt64, Forward), to, fn)
	})
}

// findEnded sets s.ended to the sessions of r's key that contain the time of r. They are unlikely to be read again, so
// this read does not delay their eviction from the key cache.
func (s *SessionCore) findEnded(r waitingRow) error {
	s.ended.Slice = s.ended.UpTo(0)
	take := func(rows rowList) {
		for i := range rows.Len() {
			if rows.at(i).rest <= r.time {
				s.ended.Append(rows.At(i))
			}
		}
	}
	if rows, ok := s.keyCache.peekFrom(s.hash(r.key), r.key, r.time); ok {
		take(rows)
		return nil
	}
	return s.eachPage(r.key, nil, r.time, take)
}
