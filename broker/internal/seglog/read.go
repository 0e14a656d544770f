// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// Read is the result of [Log.Read].
type Read struct {
	Data        []byte // whole batches as stored; newly allocated, owned by the caller
	NextOffset  int64  // where the next read starts: after the last batch of Data, or after a compacted gap
	StartOffset int64  // log start offset
	EndOffset   int64  // log end offset
}

// Read returns whole batches as stored, starting with the batch that holds the offset from. The batches total at most
// maxBytes, come from one segment, and begin below the offset limit (the high watermark). If minOne is set, the first
// batch is returned even if it is longer than maxBytes. CRCs are checked only if [Config.OnDamage] is set.
//
// Errors: [ErrOffsetOutOfRange] unless log start offset <= from <= log end offset, [*CorruptError] for a damaged file,
// [ErrClosed].
func (l *Log) Read(from int64, maxBytes int, limit int64, minOne bool) (Read, error) {
	r := Read{NextOffset: from, StartOffset: l.start.Load(), EndOffset: l.end.Load()}
	if from < r.StartOffset || from > r.EndOffset {
		return r, fmt.Errorf("read at %d: %w: the log has %d to %d", from, ErrOffsetOutOfRange, r.StartOffset, r.EndOffset)
	}
	limit = min(limit, r.EndOffset)
	if from >= limit {
		if l.closed.Load() {
			return r, fmt.Errorf("read at %d: %w", from, ErrClosed)
		}
		return r, nil
	}
	if l.cfg.OnDamage != nil {
		whole, err := l.checkedSlice(from, maxBytes, limit, minOne)
		if err != nil {
			return r, fmt.Errorf("read at %d: %w", from, err)
		}
		limit = whole.NextOffset
		whole.Release()
	}
	found := false
	err := l.eachFrom(from, func(s *segment) (_ bool, err error) {
		if s.base >= limit {
			return true, nil
		}
		found, err = s.read(&r, from, maxBytes, limit, minOne)
		return found, err
	})
	if err == nil && !found {
		r.NextOffset = limit // compaction removed the whole range
		if from := max(from, l.sparse.Load()); from < limit {
			err = &CorruptError{File: l.cfg.Dir, Offset: from, Cause: fmt.Errorf("no batch before %d", limit)}
		}
	}
	if err != nil {
		return r, fmt.Errorf("read at %d: %w", from, err)
	}
	return r, nil
}

// eachFrom calls fn for the segment that holds offset and for later segments, until fn is done. fn may use the
// segment's file. If a segment disappears meanwhile, eachFrom repeats the lookup. Compaction has then replaced the
// segment with one that begins at the same offset or before.
func (l *Log) eachFrom(offset int64, fn func(*segment) (done bool, err error)) error {
	for {
		if l.closed.Load() {
			return ErrClosed
		}
		segs := *l.segs.Load()
		i := sort.Search(len(segs), func(i int) bool { return segs[i].base > offset }) - 1
		if i < 0 {
			return fmt.Errorf("%w: the log begins at %d", ErrOffsetOutOfRange, l.start.Load())
		}
		for _, s := range segs[i:] {
			offset = max(offset, s.base)
			err := s.acquire()
			if errors.Is(err, errGone) {
				break // the list has changed, or the log is closed
			}
			if err != nil {
				return err
			}
			done, err := fn(s)
			s.release()
			if done || err != nil || s == segs[len(segs)-1] {
				return err
			}
		}
	}
}

// read fills in r.Data and r.NextOffset. ok is false if the segment has no batch at or after the offset from.
func (s *segment) read(r *Read, from int64, maxBytes int, limit int64, minOne bool) (ok bool, err error) {
	h, pos, err := s.locate(from)
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if h.BaseOffset >= limit {
		r.NextOffset = limit
		return true, nil
	}
	if h.Length > maxBytes && !minOne {
		return true, nil
	}
	n := min(s.size.Load()-pos, int64(max(maxBytes, h.Length)))
	data := make([]byte, n)
	if err := readFull(s.file(), data, pos); err != nil {
		return false, &CorruptError{File: s.path, Position: pos, Offset: h.BaseOffset, Cause: err}
	}
	next, cut, sparse := h.BaseOffset, 0, s.log.sparse.Load()
	for cut < len(data) {
		h, err := ParseHeader(data[cut:])
		if err != nil && len(data)-cut < recordbatch.HeaderSize || next >= limit || err == nil && h.Length > len(data)-cut {
			break // the rest is beyond limit, or a partial batch
		}
		if err == nil && cut > 0 && h.BaseOffset >= limit {
			break
		}
		if err == nil && !follows(h.BaseOffset, next, sparse) {
			err = fmt.Errorf("base offset is %d", h.BaseOffset)
		}
		if err != nil {
			if cut > 0 {
				break // the next read reports the error
			}
			return false, &CorruptError{File: s.path, Position: pos, Offset: next, Cause: err}
		}
		next, cut = h.NextOffset(), cut+h.Length
	}
	r.Data, r.NextOffset = data[:cut:cut], next
	return true, nil
}

// locate returns the header and position of the batch that holds offset, or of the next batch if compaction removed
// that one. It returns io.EOF if the segment has neither.
func (s *segment) locate(offset int64) (recordbatch.Header, int64, error) {
	w, err := s.walkFrom(offset)
	if err != nil {
		return recordbatch.Header{}, 0, err
	}
	for {
		h, pos, err := w.next()
		if err != nil || h.LastOffset() >= offset {
			return h, pos, err
		}
	}
}

// walkFrom returns a walker, which iterates over batches, positioned at the last indexed batch that is not after
// offset. If the index entry does not match the file, the index is rebuilt.
func (s *segment) walkFrom(offset int64) (*walker, error) {
	x, err := s.index()
	if err != nil {
		return nil, err
	}
	w, err := s.walkAt(x.floor(offset-s.base), offset-s.base)
	if err == nil {
		return w, nil
	}
	if x, err = s.rebuildFor(err); err != nil {
		return nil, err
	}
	e := x.floor(offset - s.base)
	return newWalker(s, int64(e.pos), s.base+int64(e.rel), s.size.Load(), lookupWindow), nil
}

// walkAt returns a walker at the batch of index entry e, or a *CorruptError if that batch is not there. goal is the
// relative offset that the caller seeks. An entry for the segment's first batch is trusted without a check.
func (s *segment) walkAt(e offsetEntry, goal int64) (*walker, error) {
	w := newWalker(s, int64(e.pos), s.base+int64(e.rel), s.size.Load(), lookupWindow)
	w.alone = int64(e.rel) == goal
	if e.pos == 0 {
		return w, nil
	}
	h, _, err := w.next()
	w.pos, w.want = int64(e.pos), s.base+int64(e.rel)
	switch {
	case errors.Is(err, io.EOF):
		return nil, w.damage(io.ErrUnexpectedEOF)
	case err != nil:
		return nil, err
	case h.BaseOffset != w.want:
		return nil, w.damage(fmt.Errorf("base offset is %d, the index has %d", h.BaseOffset, w.want))
	}
	return w, nil
}

// checkTime verifies a time index entry against its batch. A *CorruptError means that the entry, or the offset index
// entry that leads to the batch, is wrong.
func (s *segment) checkTime(x *indexes, e timeEntry) error {
	w, err := s.walkAt(x.floor(int64(e.rel)), int64(e.rel))
	if err != nil {
		return err
	}
	for {
		h, _, err := w.next()
		switch {
		case errors.Is(err, io.EOF):
			return w.damage(io.ErrUnexpectedEOF)
		case err != nil:
			return err
		case h.LastOffset() < s.base+int64(e.rel):
		case h.BaseOffset != s.base+int64(e.rel) || h.MaxTimestamp != e.ts:
			return w.damage(fmt.Errorf("batch at %d has timestamps up to %d, the time index has %d at %d",
				h.BaseOffset, h.MaxTimestamp, e.ts, s.base+int64(e.rel)))
		default:
			return nil
		}
	}
}

// rebuildFor rebuilds the indexes if cause is a *CorruptError, and returns cause otherwise.
func (s *segment) rebuildFor(cause error) (indexes, error) {
	if _, bad := errors.AsType[*CorruptError](cause); !bad {
		return indexes{}, cause
	}
	return s.rebuildIndex(cause)
}
