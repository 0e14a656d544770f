// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// A Slice refers to a range of whole batches in one segment file. Its bytes never change, and stay readable until
// Release even if the segment is deleted. The zero Slice is empty.
type Slice struct {
	seg        *segment
	pos, n     int64
	first      int64 // base offset of the first batch
	NextOffset int64 // where the next read starts: after the last batch, or after a compacted gap
}

// A slice of at least longSlice bytes may end early, at an index entry, rather than at the last batch that fits its
// size limit. Finding that batch would mean reading headers far ahead in the file. The kernel treats such reads as
// random access and stops its readahead, which adds 50% to the cost of reading a log that is not in the page cache.
const longSlice = 64 << 10

// Slice selects the same batches as [Log.Read], with the same errors, but reads only some batch headers. A long slice
// may be up to IndexIntervalBytes shorter than the result of Read. The caller releases the slice, unless there is an
// error. If [Config.OnDamage] is set, Slice verifies the batches, except recently appended ones.
func (l *Log) Slice(from int64, maxBytes int, limit int64, minOne bool) (Slice, error) {
	if l.cfg.OnDamage == nil {
		return l.findSlice(from, maxBytes, limit, minOne)
	}
	if from >= l.watch.recent.Load() {
		if s, err := l.findSlice(from, maxBytes, limit, minOne); err == nil && l.checkGap(from, &s) == nil {
			return s, nil
		}
	}
	return l.checkedSlice(from, maxBytes, limit, minOne)
}

func (l *Log) findSlice(from int64, maxBytes int, limit int64, minOne bool) (Slice, error) {
	none := Slice{NextOffset: from}
	start, end := l.start.Load(), l.end.Load()
	if from < start || from > end {
		return none, fmt.Errorf("slice at %d: %w: the log has %d to %d", from, ErrOffsetOutOfRange, start, end)
	}
	limit = min(limit, end)
	if from >= limit {
		if l.closed.Load() {
			return none, fmt.Errorf("slice at %d: %w", from, ErrClosed)
		}
		return none, nil
	}
	var part Slice
	found := false
	err := l.eachFrom(from, func(s *segment) (_ bool, err error) {
		if s.base >= limit {
			return true, nil
		}
		part, found, err = s.slice(from, maxBytes, limit, minOne)
		if err == nil && part.n > 0 {
			err = s.acquire() // until Release
		}
		return found, err
	})
	if err != nil {
		return none, fmt.Errorf("slice at %d: %w", from, err)
	}
	if !found {
		none.NextOffset = limit // compaction removed the whole range
		return none, nil
	}
	return part, nil
}

// slice finds the byte range of the requested batches. ok is false if the segment has no batch at or after the offset
// from.
func (s *segment) slice(from int64, maxBytes int, limit int64, minOne bool) (_ Slice, ok bool, err error) {
	if part, ok := s.sliceTail(from, maxBytes, limit); ok {
		return part, true, nil
	}
	none := Slice{NextOffset: from}
	w, err := s.walkFrom(from)
	if err != nil {
		return none, false, err
	}
	h, pos, err := w.next()
	for err == nil && h.LastOffset() < from {
		h, pos, err = w.next()
	}
	switch {
	case errors.Is(err, io.EOF):
		return none, false, nil
	case err != nil:
		return none, false, err
	case h.BaseOffset >= limit:
		return Slice{NextOffset: limit}, true, nil
	case h.Length > maxBytes && !minOne:
		return none, true, nil
	}
	part := Slice{seg: s, pos: pos, n: int64(h.Length), first: h.BaseOffset, NextOffset: h.NextOffset()}
	last := pos + int64(maxBytes)
	x, err := s.index()
	if err != nil {
		return none, false, err
	}
	if e, ok := x.cut(last, limit-s.base); ok && int64(e.pos)-pos >= max(longSlice, part.n) {
		part.n, part.NextOffset = int64(e.pos)-pos, s.base+int64(e.rel)
		return part, true, nil
	}
	w.skip(x.floorBefore(last, limit-s.base))
	part.extend(w, last, limit)
	return part, true, nil
}

// extend moves the slice's end to the walker's position, and then adds further batches within two limits. A batch must
// end at or before the given byte position, and begin below the given offset.
func (s *Slice) extend(w *walker, last, limit int64) {
	s.n, s.NextOffset = w.pos-s.pos, w.want
	for w.pos < last && w.want < limit {
		h, pos, err := w.next()
		if err != nil || pos+int64(h.Length) > last || h.BaseOffset >= limit {
			break // the next read from there reports the error
		}
		s.n, s.NextOffset = pos+int64(h.Length)-s.pos, h.NextOffset()
	}
}

// skip jumps ahead to an index entry, unless the entry does not match the file.
func (w *walker) skip(e offsetEntry) {
	if int64(e.pos) <= w.pos {
		return
	}
	pos, want := w.pos, w.want
	w.pos, w.want = int64(e.pos), w.seg.base+int64(e.rel)
	if h, _, err := w.next(); err != nil || h.BaseOffset != w.seg.base+int64(e.rel) {
		w.pos, w.want = pos, want
		return
	}
	w.pos, w.want = int64(e.pos), w.seg.base+int64(e.rel)
}

// Len is the number of bytes.
func (s *Slice) Len() int { return int(s.n) }

// ReadAt implements [io.ReaderAt] for the bytes of the slice. It returns [*CorruptError] if the file ends early.
func (s *Slice) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 {
		return 0, fmt.Errorf("read a slice at %d: %w", off, ErrOffsetOutOfRange)
	}
	want := p[:max(0, min(int64(len(p)), s.n-off))]
	if len(want) > 0 && !s.seg.readTail(want, s.pos+off) {
		if err := readFull(s.seg.file(), want, s.pos+off); err != nil {
			s.Check()
			return 0, &CorruptError{File: s.seg.path, Position: s.pos + off, Offset: s.NextOffset, Cause: err}
		}
	}
	if len(want) < len(p) {
		return len(want), io.EOF
	}
	return len(want), nil
}

// File returns the slice's file and start position, for sendfile. f is nil if the file system is not the operating
// system's. f is valid until Release.
func (s *Slice) File() (f *os.File, at int64) {
	if s.seg == nil {
		return nil, 0
	}
	if o, ok := s.seg.file().(vfs.OSFile); ok {
		return o.OS(), s.pos
	}
	return nil, 0
}

// Release frees the slice, after which its bytes cannot be read. It may be called twice.
func (s *Slice) Release() {
	if s.seg != nil {
		s.seg.release()
	}
	s.seg, s.n = nil, 0
}
