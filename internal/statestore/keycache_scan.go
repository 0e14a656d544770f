// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
)

// A scan searches every write buffer and the backing store, and merges the results. For a few rows of one key, that
// costs ten times as much as copying them from the key cache, which holds the recent rows of each key (keycache.go). So
// short scans copy their rows. A long scan does not, because the caller may stop it early, and most of the copy would
// be wasted.

const (
	maxCopiedRows  = 256     // maximum rows that a scan copies from the key cache, or reads into it
	maxCopiedBytes = 1 << 20 // maximum bytes of the values that it reads
	bypassScans    = 64      // after a scan exceeds these limits, this many scans add no rows to the cache
)

var errMany = errors.New("too many rows to read at once")

// fewRows is like cachedRows, but returns false if there are many rows, or after an error. The caller then opens a
// regular scan, which reports that error. The callback returns the key ranges to scan for the times from lo to hi.
func (s *core) fewRows(key []byte, lo, hi int64, upTo func(lo, hi int64) (span, error)) (rowList, bool) {
	h := s.keyCache
	if h == nil || s.fold != nil {
		return rowList{}, false
	}
	resting := h.bypassScans > 0
	rows, end, err := s.cachedRows(key, lo, hi, func(since int64) (span, error) {
		if resting {
			h.bypassScans--
			return span{}, errMany
		}
		sp, err := upTo(lo, since)
		sp.few = true
		return sp, err
	})
	if errors.Is(err, errMany) && !resting {
		h.bypassScans = bypassScans
	}
	return rows, err == nil && end >= hi
}

// copyCached opens a scan over a copy of a key's cached rows that have a time in [from, to]. It skips the rows in which
// cachedRow.rest exceeds maxRest. It returns nil if fewRows fails, or if there are many rows.
func (s *core) copyCached(key []byte, from, to, maxRest int64, o Order, upTo func(lo, hi int64) (span, error)) *rowScan {
	if s.keyCache == nil || s.ensureClock() != nil {
		return nil
	}
	lo, hi, ok := s.clock.live(from, to)
	if !ok {
		return nil
	}
	rows, ok := s.fewRows(key, lo, hi, upTo)
	if !ok || rows.Len() > maxCopiedRows && rows.at(maxCopiedRows).time <= hi {
		return nil
	}
	rows = rows.until(hi)
	held := s.newRows()
	held.Grow(rows.Len())
	for i := range rows.Len() {
		if o == Backward {
			i = rows.Len() - 1 - i
		}
		r := rows.at(i)
		if r.rest > maxRest {
			continue
		}
		if held.Append(rows.At(i)); !s.flat && r.cell > 0 && int(r.cell) <= s.young.n {
			s.young.at(r.cell - 1).lend()
		}
	}
	return &rowScan{name: s.name, key: bytes.Clone(key), cached: held}
}

// nextCached moves to the next row of a scan from the key cache. It returns nil at the end, and for any other scan.
func (sc *rowScan) nextCached() *cachedRow {
	if sc.cached.Len() == 0 {
		return nil
	}
	r := sc.cached.at(0)
	sc.cached, sc.value, sc.timestamp = sc.cached.from(1), r.value(), r.timestamp
	return r
}
