// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// OffsetForTimestamp finds the first record below the offset limit whose timestamp is ts (in ms) or later, and returns
// its offset, timestamp and leader epoch. ok is false if there is none. It reads the records of one batch. If the
// producer sent records that cannot be decoded, the result comes from the batch header.
func (l *Log) OffsetForTimestamp(ts, limit int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	f := timeSearch{ts: ts, start: l.start.Load(), limit: min(limit, l.end.Load())}
	from := max(f.start, l.earlierUpTo(ts, f.limit))
	if from >= f.limit && !l.closed.Load() {
		return -1, -1, -1, false, nil
	}
	err = l.eachFrom(from, func(s *segment) (bool, error) {
		if s.base >= f.limit {
			return true, nil
		}
		err := s.findTime(&f)
		return f.ok, err
	})
	if errors.Is(err, ErrOffsetOutOfRange) { // the records were deleted meanwhile: search again
		return l.OffsetForTimestamp(ts, limit)
	}
	if err != nil {
		return -1, -1, -1, false, fmt.Errorf("offset for timestamp %d: %w", ts, err)
	}
	if !f.ok {
		return -1, -1, -1, false, nil
	}
	return f.offset, f.timestamp, f.epoch, true, nil
}

// earlierUpTo returns an offset below which all records are known to have timestamps before ts. The result does not
// exceed the offset limit. It opens no file.
func (l *Log) earlierUpTo(ts, limit int64) int64 {
	for _, s := range *l.segs.Load() {
		s.mu.Lock()
		earlier := s.hasMax && s.max.ts < ts
		s.mu.Unlock()
		if !earlier && s.size.Load() > 0 {
			return s.base
		}
	}
	return limit
}

// MaxTimestamp finds the record with the highest timestamp below the offset limit, and returns its offset, timestamp
// and leader epoch. In a tie the first record wins. ok is false if there is no record.
func (l *Log) MaxTimestamp(limit int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	start := l.start.Load()
	limit = min(limit, l.end.Load())
	var f timeSearch
	highest, found := int64(0), false
	err = l.eachFrom(start, func(s *segment) (bool, error) {
		if s.base >= limit {
			return true, nil
		}
		ts, base, some, err := s.highest(start, limit)
		if err != nil || !some || found && ts <= highest {
			return false, err
		}
		g := timeSearch{ts: ts, start: start, limit: limit}
		if err := s.findAt(&g, base); err != nil {
			return false, err
		}
		if g.ok {
			f, highest, found = g, ts, true
		}
		return false, nil
	})
	if errors.Is(err, ErrOffsetOutOfRange) { // deleted meanwhile
		return l.MaxTimestamp(limit)
	}
	if err != nil {
		return -1, -1, -1, false, fmt.Errorf("max timestamp: %w", err)
	}
	if !found {
		return -1, -1, -1, false, nil
	}
	return f.offset, f.timestamp, f.epoch, true, nil
}

// findAt searches the batch at base, whose header shows a timestamp of f.ts or later.
func (s *segment) findAt(f *timeSearch, base int64) error {
	h, pos, err := s.locate(base)
	if err == nil && h.BaseOffset != base {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return &CorruptError{File: s.path, Position: pos, Offset: base, Cause: err}
	}
	if err := s.findIn(f, &h, pos); err != nil {
		return err
	}
	if !f.ok && h.Records > 0 { // the header claims a time that no record has
		f.claim(&h)
	}
	return nil
}

// A timeSearch is a lookup by timestamp among the records in the offset range [start, limit), and its result.
type timeSearch struct {
	ts, start, limit int64

	offset, timestamp int64
	epoch             int32
	ok                bool
}

// findTime searches s if it has a timestamp of f.ts or later.
func (s *segment) findTime(f *timeSearch) error {
	highest, _, ok, err := s.maxTimestamp()
	if err != nil || !ok || highest < f.ts {
		return err
	}
	x, err := s.index()
	if err != nil {
		return err
	}
	e, ok := x.before(f.ts)
	if ok {
		if err := s.checkTime(&x, e); err != nil {
			if x, err = s.rebuildFor(err); err != nil {
				return err
			}
			e, _ = x.before(f.ts)
		}
	}
	return s.findFrom(f, max(f.start, s.base+int64(e.rel)))
}

// findFrom searches the batches of s, starting with the batch that holds offset from.
func (s *segment) findFrom(f *timeSearch, from int64) error {
	w, err := s.walkFrom(from)
	if err != nil {
		return err
	}
	for !f.ok {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) || err == nil && h.BaseOffset >= f.limit {
			return nil
		}
		if err != nil {
			return err
		}
		if h.LastOffset() < from || h.MaxTimestamp < f.ts {
			continue
		}
		if err := s.findIn(f, &h, pos); err != nil {
			return err
		}
	}
	return nil
}

var errFound = errors.New("found")

// findIn searches one batch, whose header shows a timestamp of f.ts or later.
func (s *segment) findIn(f *timeSearch, h *recordbatch.Header, pos int64) error {
	batch := make([]byte, h.Length) // the walker has checked the length against the file
	if err := readFull(s.file(), batch, pos); err != nil {
		return &CorruptError{File: s.path, Position: pos, Offset: h.BaseOffset, Cause: err}
	}
	err := EachRecord(batch, func(r Record) error {
		if r.Timestamp >= f.ts && r.Offset >= f.start && r.Offset < f.limit {
			f.offset, f.timestamp, f.epoch, f.ok = r.Offset, r.Timestamp, h.LeaderEpoch, true
			return errFound
		}
		return nil
	})
	if err != nil && !errors.Is(err, errFound) {
		f.claim(h)
	}
	return nil
}

// claim takes the result from the batch header. It is the fallback if the batch's records yield no result.
func (f *timeSearch) claim(h *recordbatch.Header) {
	f.offset, f.timestamp, f.epoch, f.ok = max(h.BaseOffset, f.start), h.MaxTimestamp, h.LeaderEpoch, true
}

// highest returns the highest timestamp in the offset range [start, limit), and the base offset of the first batch that
// has it. ok is false if the range has no batch.
func (s *segment) highest(start, limit int64) (ts, base int64, ok bool, err error) {
	ts, base, ok, err = s.maxTimestamp()
	if err != nil || !ok || base >= start && base < limit {
		return ts, base, ok, err
	}
	w, err := s.walkFrom(max(start, s.base))
	if err != nil {
		return 0, 0, false, err
	}
	ok = false
	for {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) || err == nil && h.BaseOffset >= limit {
			return ts, base, ok, nil
		}
		if err != nil {
			return 0, 0, false, err
		}
		if h.LastOffset() < start || ok && h.MaxTimestamp <= ts {
			continue
		}
		latest := h.MaxTimestamp
		if h.BaseOffset < start || h.LastOffset() >= limit {
			if latest, err = s.latestIn(&h, pos, start, limit); err != nil {
				return 0, 0, false, err
			}
		}
		if !ok || latest > ts {
			ts, base, ok = latest, h.BaseOffset, true
		}
	}
}

// latestIn is for a batch that extends beyond the offset range [start, limit). It returns the highest timestamp of the
// batch's records within that range. If the records cannot be decoded, it returns the header's maximum.
func (s *segment) latestIn(h *recordbatch.Header, pos, start, limit int64) (int64, error) {
	batch := make([]byte, h.Length) // the walker has checked the length against the file
	if err := readFull(s.file(), batch, pos); err != nil {
		return 0, &CorruptError{File: s.path, Position: pos, Offset: h.BaseOffset, Cause: err}
	}
	latest := int64(math.MinInt64)
	err := EachRecord(batch, func(r Record) error {
		if r.Offset >= start && r.Offset < limit {
			latest = max(latest, r.Timestamp)
		}
		return nil
	})
	if err != nil || latest == math.MinInt64 {
		latest = h.MaxTimestamp
	}
	return latest, nil
}
