// SPDX-License-Identifier: Apache-2.0

package statestore

// A store that is opened with rows does not know their keys. For a whole window of a join, each new key would cost a
// scan that finds nothing. Once these scans have cost about as much as one pass over the rows, the store makes that
// pass, and notes each key as if the shelf had evicted it.

const (
	surveyRowsPerScan = 32   // rows of the pass that cost as much as one scan
	surveyEvery       = 1024 // futile scans between two looks at the size of the base
	// The worker does nothing else during the pass, so it gives up after so many rows or bytes.
	surveyRows, surveyBytes = 2 << 20, 256 << 20
)

// countFutile counts a scan from time lo on that has found nothing, and makes the pass when it is time.
func (s *core) countFutile(lo int64) {
	h := s.shelf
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

// survey returns the times of all keys with rows after a time. It gives up at a limit or an error: a lookup that needs
// the same part of the base returns that.
func (s *core) survey(after int64) (known evictions, ok bool) {
	h, layout := s.shelf, s.clock.rows
	sc := s.openScan(span{ranges: []keyRange{{lower: layout.Head(nil, after+1)}}}, Forward)
	defer sc.close() //nolint:errcheck // it has only read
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
			known.times.Raise(s.hash(s.shelfKey(row)), time, h.note(time, layout.Rest(row)))
		}
		size += len(row) + len(c.body())
	}
	return known, false
}
