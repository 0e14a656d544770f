// SPDX-License-Identifier: Apache-2.0

package statestore

// The key cache holds the recent rows of each key. When it evicts a key, it remembers the time of that key's newest row
// (keycache_evicted.go). So it can usually tell that a key has no row in a time range, without scanning the backing
// store.
//
// When a store is opened with existing rows, it has no such times for them. So the first lookup of each key must scan
// the backing store, until those rows are too old to be looked up. For a new key that scan is futile: it finds nothing.
// Once futile scans have cost about as much as reading all rows, the store reads all rows once. This pass is the
// survey. It records the time of each key's newest row, so that later lookups of new keys need no scan.

const (
	surveyRowsPerScan = 32   // a survey reads this many rows in the time of one futile scan
	surveyEvery       = 1024 // futile scans between two checks of the size of the backing store
	// The survey blocks the worker, so it gives up after this many rows or bytes.
	surveyRows, surveyBytes = 2 << 20, 256 << 20
)

// countFutile counts a scan from time lo on that has found nothing, and starts the survey when it is due.
func (s *core) countFutile(lo int64) {
	h := s.keyCache
	if lo > h.unsurveyed {
		return
	}
	if h.futile++; h.futile%surveyEvery != 0 {
		return
	}
	if base, ok := s.base.(Counted); ok && h.futile*surveyRowsPerScan < min(base.About(), surveyRows) {
		return
	}
	h.unsurveyed = never
	if known, ok := s.survey(max(min(lo, h.askedFrom), s.clock.floor+1) - 1); ok {
		h.forget(never)
		h.completeAfter, h.times = known.completeAfter, known.times
	}
}

// survey returns the newest time of every key that has rows after the given time. It gives up at a limit or at an
// error. A later lookup of the same data reports that error.
func (s *core) survey(after int64) (known evictions, ok bool) {
	h, layout := s.keyCache, s.clock.rows
	sc := s.openScan(span{ranges: []keyRange{{lower: layout.Head(nil, after+1)}}}, Forward)
	defer sc.close() //nolint:errcheck // a read-only scan
	if sc.err != nil {
		return known, false
	}
	known.completeAfter = after
	for all, rows, size := &sc.parts[0], 0, 0; rows < surveyRows && size < surveyBytes; rows++ {
		c := all.next()
		if c == nil {
			return known, all.err == nil
		}
		row := c.key
		if len(row) < layout.Least() {
			break
		}
		if time := layout.Time(row); time > after {
			if !known.times.Reserve(1, after, h.timesLimit) {
				break
			}
			known.times.Raise(s.hash(s.keyCacheKey(row)), time, h.note(time, layout.Rest(row)))
		}
		size += len(row) + len(c.body())
	}
	return known, false
}
