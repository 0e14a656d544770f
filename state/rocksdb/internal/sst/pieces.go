// SPDX-License-Identifier: Apache-2.0

package sst

import (
	"bytes"
	"encoding/binary"
)

// An index is a block that leads from a key to the part that may have it.
type index struct {
	entries []byte
	starts  []uint32
}

// add adds the part for keys up to last.
func (x *index) add(last []byte, h handle) {
	var room [2 * binary.MaxVarintLen64]byte
	x.starts = append(x.starts, uint32(len(x.entries)))
	x.entries = appendWhole(x.entries, last, h.append(room[:0]))
}

func (x *index) bytes() int { return len(x.entries) + 4*len(x.starts) }

func (x *index) finish() []byte { return appendRestarts(x.entries, x.starts) }

// A piece is the filter or the index of the rows up to a key. Pieces wait for the end of the table: RocksDB expects them side by side.
type piece struct{ last, content []byte }

// beginFilter begins the filter of the next rows.
func (w *Writer) beginFilter() {
	rows := max(w.expected-w.counts.rows, 0)
	if most := w.format.PieceBytes * 8 / keyBits; most > 0 && rows > most {
		rows, w.filterEnd = most, w.counts.rows+most
	}
	w.filter = newFilter(rows)
}

func (w *Writer) endFilter() {
	w.filters = append(w.filters, piece{bytes.Clone(w.last), w.filter.finish()})
}

func (w *Writer) endIndex(last []byte) {
	w.indexes, w.index = append(w.indexes, piece{bytes.Clone(last), w.index.finish()}), index{}
}

// writePieces writes a filter or an index. It returns the part that a reader begins with, and the place of all parts.
func (w *Writer) writePieces(pieces []piece) (top, all handle) {
	if w.format.PieceBytes == 0 {
		top = w.part(pieces[0].content)
		return top, top
	}
	var above index
	start := w.written + len(w.buf)
	for _, p := range pieces {
		above.add(p.last, w.part(p.content))
	}
	top = w.part(above.finish())
	return top, handle{start, top.offset + top.size - start}
}
