// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/slab"

// A visitor receives a row of a key, whose value is valid during the call. It returns false to end the walk.
type visitor = func(r slice, v slab.Ref, timestamp int64) bool

// firstPageRows is the number of rows that the first scan of a walk may read. A scan copies its part of the open buffer
// beforehand, so one without a limit is expensive even if it ends early.
const firstPageRows = 32

// walk visits the rows of a key that start in [from, to]. It scans only for those that the key cache lacks.
func (s *WindowCore) walk(key []byte, from, to int64, o Order, visit visitor) error {
	from, to, ok := s.clock.live(from, to)
	if !ok {
		return nil
	}
	cached, since, err := s.newestRows(key, from, to)
	if err != nil || o == Backward && !visitAll(cached, o, visit) {
		return err
	}
	if from <= since {
		if more, err := s.walkScanned(key, from, min(to, since), o, visit); !more {
			return err
		}
	}
	if o == Forward {
		visitAll(cached, o, visit)
	}
	return nil
}

// newestRows returns those rows of a key in [from, to] that are after the time since. Only for a long key
// (keycache_long.go), or without a key cache, are these not all.
func (s *WindowCore) newestRows(key []byte, from, to int64) (rows rowList, since int64, _ error) {
	h := s.keyCache
	if h == nil {
		return rowList{}, to, nil
	}
	if len(h.long.credit) == 0 || !h.long.has(s.hash(key)) {
		rows, end, err := s.cachedRows(key, from, to, func(hi int64) (span, error) { return s.span(s.clock, oneKeyOnly(key), from, hi) })
		if err != nil || end >= to {
			return rows.until(to), never, err
		}
	}
	rows, since = h.rowsFrom(s.hash(key), key, from)
	return rows.until(to), since, nil
}

func visitAll(rows rowList, o Order, visit visitor) (more bool) {
	n := rows.Len()
	for i := range n {
		if o == Backward {
			i = n - 1 - i
		}
		if r := rows.at(i); !visit(slice{r.time, uint32(r.rest)}, r.value(), r.timestamp) {
			return false
		}
	}
	return true
}

// walkScanned is walk without the key cache. more is true if visit has not ended the walk.
func (s *WindowCore) walkScanned(key []byte, from, to int64, o Order, visit visitor) (more bool, _ error) {
	limit := 0
	if s.keyCache != nil {
		limit = firstPageRows
		s.keyCache.long.spend(s.hash(key), 0)
	}
	for visited := 0; ; visited, limit = limit, 32*limit {
		rows, at, n := s.openTimed(o, func(k *clock) (span, error) {
			sp, err := s.span(k, oneKeyOnly(key), from, to)
			sp.maxRows = limit
			return sp, err
		}), timedScan{store: &s.timedCore}, 0
		for _, _, ok := at.next(rows); ok; _, _, ok = at.next(rows) {
			if n++; n > visited && !visit(slice{at.time, uint32(at.rest)}, rows.value, rows.timestamp) {
				return false, rows.close()
			}
		}
		if rows.err != nil || limit == 0 || n < limit {
			return rows.err == nil, rows.err
		}
	}
}

// read returns a row of a key. Its value is valid until the next call on the store.
func (s *WindowCore) read(key []byte, r slice) (v slab.Ref, timestamp int64, ok bool, err error) {
	if s.keyCache != nil && !s.options.Duplicates { // sliceCell rejects a store with duplicates
		if rows, known := s.keyCache.peekFrom(s.hash(key), key, r.last); known {
			for i := 0; i < rows.Len() && rows.at(i).time == r.last; i++ {
				if row := rows.at(i); row.rest == int64(r.seq) {
					return row.value(), row.timestamp, true, nil
				}
			}
			return v, 0, false, nil
		}
	}
	return s.get(s.sliceCell(key, nil, r))
}
