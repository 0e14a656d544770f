// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

const (
	readBytes     = 256 << 10 // of one read, and between two marks
	recordBytes   = 64 << 20  // the longest record
	tailBytes     = 1 << 10   // before a position, which are compared whenever a file is resumed
	thoroughBytes = 64 << 20  // before a position, which are all compared unless the file is known to have only grown
)

// A Position is the end of the last record that was read, before its line end, with all that is needed to go on there.
type Position struct {
	Offset  int64  `json:"position"` // in the text: without gzip and the byte-order mark, and UTF-16 as UTF-8
	Line    int64  `json:"line"`     // of Offset, from 1; 0 before the first record
	Sum     uint32 `json:"crc"`      // of the text before Offset
	Tail    uint32 `json:"tail.crc"` // of its last tailBytes
	Format  string `json:"format,omitempty"`
	InArray bool   `json:"array,omitempty"`
	Table   Table  `json:"csv,omitzero"`
}

var (
	// ErrChanged says that a file does not have the text that was read up to a position.
	ErrChanged = errors.New("it has changed since it was read")
	// ErrUnfinished says that a growing file of gzip ends before a position.
	ErrUnfinished = errors.New("it is still being compressed")
)

// A cursor is a place in a window.
type cursor struct {
	pos     int
	line    int64
	inArray bool
}

// A window is the part of a text that is in memory.
type window struct {
	*text
	buf  []byte
	base int64  // the offset of buf[0]
	at   cursor // all before it is parsed
	// done is the end of the last record. Blank lines and a closing bracket behind it are no part of the position,
	// since people replace them when they add records.
	done   cursor
	sum    uint32 // of the text before summed
	summed int
}

func (w *window) rest() []byte { return w.buf[w.at.pos:] }

// more reads on, and drops what is no longer needed.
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

// resume moves a new window to a position, and compares the text before it.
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
