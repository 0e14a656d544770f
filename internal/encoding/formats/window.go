// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

const (
	readBytes     = 256 << 10 // size of one read; a position is stored after each read
	recordBytes   = 64 << 20  // maximum record size
	tailBytes     = 1 << 10   // when reading resumes, at least this many bytes before the position are verified
	thoroughBytes = 64 << 20  // the most text that a thorough resume verifies in full
)

// A Position says where to resume reading a file, and holds the parser's state at that point. It points to the end of
// the last record that was read, before the record's line ending.
type Position struct {
	Offset  int64  `json:"position"` // counted after gunzip and UTF-16 decoding, without the byte-order mark
	Line    int64  `json:"line"`     // line of Offset, from 1; 0 before the first record
	Sum     uint32 `json:"crc"`      // CRC of the text before Offset
	Tail    uint32 `json:"tail.crc"` // CRC of the last tailBytes of that text
	Format  string `json:"format,omitempty"`
	InArray bool   `json:"array,omitempty"`
	Table   Table  `json:"csv,omitzero"`
}

var (
	// ErrChanged means that a file's text before a position differs from the text that was read.
	ErrChanged = errors.New("it has changed since it was read")
	// ErrUnfinished means that a gzip file that is still being written ends before a position.
	ErrUnfinished = errors.New("it is still being compressed")
)

// A cursor is a position in a window.
type cursor struct {
	pos     int
	line    int64
	inArray bool
}

// A window is the part of a file's text that is in memory.
type window struct {
	*text
	buf  []byte
	base int64  // the offset of buf[0]
	at   cursor // everything before it is parsed
	// done is the end of the last record, and becomes the [Position]. It excludes any blank lines and closing bracket
	// after the record, because people overwrite those when they add records.
	done   cursor
	sum    uint32 // CRC of the text before buf[summed]
	summed int
}

func (w *window) rest() []byte { return w.buf[w.at.pos:] }

// more reads more text, and drops the text that is no longer needed.
func (w *window) more() error {
	if len(w.rest()) > recordBytes {
		return &FileError{w.file.Name, w.at.line + 1, fmt.Errorf("a record is longer than %d MiB: check the format, and look for an unclosed quote", recordBytes>>20)}
	}
	if w.at.pos-w.done.pos > readBytes {
		w.done = w.at
	}
	w.addToSum()
	drop := max(0, w.done.pos-tailBytes)
	w.buf = w.buf[:copy(w.buf, w.buf[drop:])]
	w.base += int64(drop)
	w.at.pos, w.done.pos, w.summed = w.at.pos-drop, w.done.pos-drop, w.summed-drop
	return w.read(max(readBytes, len(w.rest())))
}

func (w *window) read(size int) error {
	w.buf = slices.Grow(w.buf, size)
	n, err := w.fill(w.buf[len(w.buf) : len(w.buf)+size])
	w.buf = w.buf[:len(w.buf)+n]
	return err
}

func (w *window) addToSum() {
	w.sum, w.summed = crc32.Update(w.sum, crc32.IEEETable, w.buf[w.summed:w.done.pos]), w.done.pos
}

func (w *window) position() Position {
	w.addToSum()
	return Position{
		Offset: w.base + int64(w.done.pos), Line: w.done.line, InArray: w.done.inArray,
		Sum: w.sum, Tail: crc32.ChecksumIEEE(w.buf[max(0, w.done.pos-tailBytes):w.done.pos]),
	}
}

// resume moves a new window to a position, and verifies the checksums of the text before it.
func (w *window) resume(to Position, thorough bool) error {
	if to.Offset < 0 {
		return ErrChanged
	}
	jump := w.seekable() && to.Offset > tailBytes && (!thorough || to.Offset > thoroughBytes)
	if jump {
		w.base = to.Offset - tailBytes
		if err := w.seek(w.base); err != nil {
			return err
		}
	}
	for w.base+int64(len(w.buf)) < to.Offset {
		switch {
		case w.ended && w.zipped && !w.final:
			return ErrUnfinished
		case w.ended:
			return ErrChanged
		}
		w.at.pos, w.done.pos = len(w.buf), len(w.buf)
		if err := w.more(); err != nil {
			return err
		}
	}
	w.at = cursor{pos: int(to.Offset - w.base), line: to.Line, inArray: to.InArray}
	w.done = w.at
	if found := w.position(); found.Tail != to.Tail || !jump && found.Sum != to.Sum {
		return ErrChanged
	}
	w.sum = to.Sum
	return nil
}
