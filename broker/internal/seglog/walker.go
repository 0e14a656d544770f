// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/internal/kafka/crc"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A walker iterates over the batch headers of a segment. It validates every length and offset that it reads.
type walker struct {
	seg  *segment
	pos  int64 // the byte position of the next batch
	want int64 // the next batch's expected offset; the actual one may be higher after compaction
	end  int64 // the byte position at which the walk ends

	sparse int64 // compaction may have left gaps below this offset

	window []byte // buffered bytes of the file
	at     int64  // the file position of window[0]
	span   int64  // how much is read at once
	alone  bool   // read only the next header, because the batch is probably longer than span
}

// The number of bytes that a walker reads at once. A lookup reads several small batches. A scan of a whole file reads
// enough to amortize the system calls.
const (
	lookupWindow = 8 << 10
	scanWindow   = 256 << 10
)

// newWalker returns a walker for the byte range [pos, end) of s. The argument want is the offset that the batch at pos
// is expected to have. The caller has acquired s.
func newWalker(s *segment, pos, want, end int64, window int) *walker {
	return &walker{seg: s, pos: pos, want: want, end: end, sparse: s.log.sparse.Load(), span: int64(window)}
}

// follows reports whether a batch's base offset fits the offset that was expected. The two must be equal, except in the
// part of the log where compaction may have left gaps. The last argument is the end of that part.
func follows(base, want, sparse int64) bool {
	return base == want || base > want && base < sparse
}

// next returns the header of the next batch and its position. At the end it returns io.EOF. For damage it returns a
// *CorruptError, and the walker does not advance.
func (w *walker) next() (recordbatch.Header, int64, error) {
	if w.pos >= w.end {
		return recordbatch.Header{}, w.pos, io.EOF
	}
	if w.end-w.pos < recordbatch.HeaderSize {
		return recordbatch.Header{}, w.pos, w.damage(fmt.Errorf("%d bytes are too few for a header", w.end-w.pos))
	}
	span := w.span
	if w.alone {
		span = recordbatch.HeaderSize
	}
	b, err := w.bytes(w.pos, recordbatch.HeaderSize, span)
	if err != nil {
		return recordbatch.Header{}, w.pos, err
	}
	h, err := ParseHeader(b)
	switch {
	case err != nil:
		return h, w.pos, w.damage(err)
	case !follows(h.BaseOffset, w.want, w.sparse):
		return h, w.pos, w.damage(fmt.Errorf("base offset is %d", h.BaseOffset))
	case int64(h.Length) > w.end-w.pos:
		return h, w.pos, w.damage(fmt.Errorf("%d bytes of a batch of %d", w.end-w.pos, h.Length))
	case h.NextOffset()-w.seg.base > maxRelative || w.pos > maxRelative:
		return h, w.pos, w.damage(fmt.Errorf("offset %d is too far into the segment", h.LastOffset()))
	}
	pos := w.pos
	w.pos, w.want, w.alone = pos+int64(h.Length), h.NextOffset(), int64(h.Length) >= w.span
	return h, pos, nil
}

// checkCRC reads a whole batch and checks its CRC. h and pos are the results of [walker.next] for that batch.
func (w *walker) checkCRC(h *recordbatch.Header, pos int64) error {
	var sum uint32
	for at, end := pos+recordbatch.CRCEnd, pos+int64(h.Length); at < end; {
		b, err := w.bytes(at, int(min(end-at, w.span)), w.span)
		if err != nil {
			return err
		}
		sum = crc.Update(sum, b)
		at += int64(len(b))
	}
	if sum != h.CRC {
		w.pos, w.want = pos, h.BaseOffset
		return w.damage(fmt.Errorf("%w: CRC-32C is %08x, the header says %08x", ErrCorruptBatch, sum, h.CRC))
	}
	return nil
}

// batch returns the bytes of a batch after checking its CRC. h and pos are the results of [walker.next] for that batch.
// The bytes are valid until the next call.
func (w *walker) batch(h *recordbatch.Header, pos int64) ([]byte, error) {
	b, err := w.bytes(pos, h.Length, max(w.span, int64(h.Length)))
	if err == nil {
		err = checkCRC(b, h)
	}
	if err != nil {
		return nil, &CorruptError{File: w.seg.path, Position: pos, Offset: h.BaseOffset, Cause: err}
	}
	return b, nil
}

// bytes returns n bytes at pos, which are valid until the next call. If they are not buffered, it reads them and
// buffers the following bytes too, up to span bytes in total.
func (w *walker) bytes(pos int64, n int, span int64) ([]byte, error) {
	if pos < w.at || pos+int64(n) > w.at+int64(len(w.window)) {
		size := int(min(span, w.end-pos))
		buf := slices.Grow(w.window[:0], size)[:size]
		got, err := w.seg.file().ReadAt(buf, pos)
		w.at, w.window = pos, buf[:got]
		if got < n {
			if err == nil || errors.Is(err, io.EOF) {
				return nil, w.damage(io.ErrUnexpectedEOF)
			}
			return nil, fmt.Errorf("read %s at %d: %w", w.seg.path, pos, err)
		}
	}
	from := int(pos - w.at)
	return w.window[from : from+n], nil
}

func (w *walker) damage(cause error) error {
	return &CorruptError{File: w.seg.path, Position: w.pos, Offset: w.want, Cause: cause}
}
