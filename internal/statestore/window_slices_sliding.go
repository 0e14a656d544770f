// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// Sliding windows start at any ms, so their slices have an advance of 1 ms. But a window exists only if it has a row of
// its own, which has seq 0. A new window is a copy of the one before it, or starts empty. Two rules make it enough to
// copy that row:
//
//   - A slice starts with a window and ends just before one. So a new window has the slices of the one before it.
//   - Each record of a slice is also in the own row of the window after that slice.
//
// No slice spans the start of an empty window, because each record of a slice is in all its windows.

// Walk calls visit for the rows of key that start in [from, to], until it returns false. own is false for a slice.
// Unlike Fetch, it costs little more than the rows that it visits. visit must not use the store.
func (s *WindowStore[K, V]) Walk(key K, from, to int64, o Order, visit func(r Row[V], own bool) bool) error {
	k, err := s.keys.encode(key)
	if err = s.c.ready(err); err != nil {
		return err
	}
	return s.c.walk(k, from, to, o, func(r slice, v slab.Ref, timestamp int64) bool {
		return visit(Row[V]{Start: r.last, Value: *slab.As[V](v), Timestamp: timestamp}, r.seq == 0)
	})
}

// AppendFewRows is AppendRows for rows that are fewer than limit, are no slices, and fit in the key cache. If they are
// not, it appends nothing and returns false.
func (s *WindowStore[K, V]) AppendFewRows(dst []Row[V], key K, from, to int64, limit int) (_ []Row[V], ok bool, _ error) {
	k, err := s.keys.encode(key)
	list, ok, err := s.c.fewOwnRows(k, err, from, to, limit)
	return appendRows(dst, list), ok, err
}

// TimestampOf returns the timestamp of a sliding window, given its own row.
func (s *WindowStore[K, V]) TimestampOf(key K, own Row[V]) (int64, error) {
	k, err := s.keys.encode(key)
	return s.c.timestampOf(k, err, own.Start, own.Timestamp)
}

// AddToSlice merges v into the slice of the sliding windows that start from first to last. None of them may have been
// released, and first is before last.
func (s *WindowStore[K, V]) AddToSlice(key K, first, last int64, v V, timestamp int64) error {
	k, err := s.keys.encode(key)
	*slab.As[V](s.c.passed) = v
	return s.c.addToSlice(k, err, s.c.sliceOf(first, last), timestamp)
}

func (s *WindowCore) fewOwnRows(key []byte, err error, from, to int64, limit int) (_ rowList, ok bool, _ error) {
	if err := s.ready(err); err != nil {
		return rowList{}, false, err
	}
	if from, to, ok = s.clock.live(from, to); !ok {
		return rowList{}, true, nil
	}
	rows, since, err := s.newestRows(key, from, to)
	if err != nil || from <= since || rows.Len() >= limit {
		return rowList{}, false, err
	}
	for i := range rows.Len() {
		if rows.at(i).rest != 0 {
			return rowList{}, false, nil
		}
	}
	return rows, true, nil
}

func (s *WindowCore) timestampOf(key []byte, err error, start, latest int64) (int64, error) {
	if err := s.ready(err); err != nil || latest == start+s.slicing.size {
		return latest, err
	}
	err = s.walk(key, start, s.slicing.lastFor(start), Backward, func(r slice, _ slab.Ref, timestamp int64) bool {
		if r.seq == 0 {
			return timestamp > latest // a slice before this row has no later record than the row
		}
		if s.slicing.first(r) <= start {
			latest = max(latest, timestamp)
		}
		return true
	})
	return latest, err
}

// addToSlice adds s.passed.
func (s *WindowCore) addToSlice(key []byte, err error, r slice, timestamp int64) error {
	if err := s.ready(err); err != nil {
		return err
	}
	old, since, ok, err := s.read(key, r)
	if err != nil {
		return err
	}
	if ok {
		s.slicing.mergeInto(s.passed, old)
		timestamp = max(timestamp, since)
	} else {
		s.sliced.note(key, r.last)
		if st := s.stacks.byKey[string(key)]; st != nil {
			st.expect(r)
		}
	}
	s.keyBuf = s.rows.Append(s.keyBuf[:0], key, r.last, r.seq)
	_, err = s.putRow(key, r.last, int64(r.seq), true, timestamp)
	return err
}

// slicedKeys has, for each key with slices of unreleased windows, the last of these windows. The windows of other keys
// are released without a search for slices. It is nil until the first Release.
type slicedKeys map[string]*int64

func (m slicedKeys) note(key []byte, last int64) {
	if known := m[string(key)]; known != nil {
		*known = max(*known, last)
	} else if m != nil {
		m[string(key)] = new(last)
	}
}

// findSlicedKeys builds s.sliced.
func (s *WindowCore) findSlicedKeys() error {
	found := slicedKeys{}
	err := s.releaseScanned(s.scanWhere(s.clock.released+1, false), math.MaxInt64, func(key []byte, last, _ int64, _ slab.Ref, _ int64) error {
		found.note(key, last)
		return nil
	})
	if err == nil {
		s.sliced = found
	}
	return err
}

// scanWhere scans either the own rows of windows or the slices, from a time on.
func (s *WindowCore) scanWhere(from int64, own bool) *rowScan {
	return s.openTimed(Forward, func(k *clock) (span, error) {
		sp, err := s.span(k, bounds{}, from, math.MaxInt64)
		inRange := sp.accept
		sp.accept = func(row []byte) bool {
			return len(row) < s.rows.Least() || (s.rows.Seq(row) == 0) == own && inRange(row)
		}
		return sp, err
	})
}

// releaseSliding is release for a store of sliding windows with slices. The index has the own rows.
func (s *WindowCore) releaseSliding(to int64, fn releaser) error {
	if s.sliced == nil {
		if err := s.findSlicedKeys(); err != nil {
			return err
		}
	}
	s.deepenStacks()
	return s.releaseRows(to, func(key []byte, start, _ int64, v slab.Ref, timestamp int64) error {
		switch last := s.sliced[string(key)]; {
		case last == nil:
		case start <= *last:
			return s.releaseMerged(key, start, fn)
		default:
			delete(s.sliced, string(key))
			s.forgetStack(key)
		}
		return fn(key, start, 0, v, timestamp)
	})
}

// releaseMerged releases a sliding window whose key has slices.
func (s *WindowCore) releaseMerged(key []byte, start int64, fn releaser) error {
	st, err := s.stackAt(key, start)
	if err != nil {
		return err
	}
	v, timestamp, _, err := s.read(key, slice{last: start})
	if err != nil {
		return err
	}
	st.leave(start)
	st.add(slice{last: start}, v, timestamp)
	if err := st.enter(start, s.readerOf(key)); err != nil {
		return err
	}
	err = st.result(start, s.takerOf(key, fn))
	s.keepStack(key, st, s.stacksLimit())
	return err
}
