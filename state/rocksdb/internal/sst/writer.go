// SPDX-License-Identifier: Apache-2.0

// Package sst writes a sorted table in the block-based format of RocksDB, for the library to ingest. The library's own
// writer costs a call and several copies per row.
//
// A table has, in this order: blocks of rows, one filter, one index, the properties, the list of these parts, and a footer.
// Nothing is compressed. A reader needs filter and index as a whole, so the format suits tables that keep them in memory.
package sst

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/internal/keysort"
)

const (
	blockBytes  = 4 << 10   // a block ends with the row that fills it
	restartRows = 16        // a block has the whole key of every so many rows
	bufferBytes = 256 << 10 // written at once

	// A key ends in 8 bytes, little endian: its kind, and a sequence number that RocksDB sets when it reads.
	kindDelete, kindPut = 0, 1
	keyTrailer          = 8
)

// ErrOrder says that a key was not greater than the one before.
var ErrOrder = errors.New("the keys of a table must ascend")

// A Writer writes one table. It keeps its first error, which Finish returns.
type Writer struct {
	to      io.Writer
	err     error
	buf     []byte // what is not written yet; it ends with the open block
	written int    // bytes before buf

	block  block
	last   []byte // key of the last row
	index  []byte
	starts []uint32 // of the entries of index
	filter filter
	counts counts
}

// counts are the properties that depend on the rows.
type counts struct{ rows, deletions, keyBytes, valueBytes int }

// A block is the open block of rows.
type block struct {
	start    int // in buf
	rows     int
	restarts []uint32 // from start
}

// NewWriter begins a table of about so many rows. More of them only make its filter less sharp.
func NewWriter(to io.Writer, rows int) *Writer {
	return &Writer{to: to, buf: make([]byte, 0, bufferBytes+2*blockBytes), filter: newFilter(rows)}
}

// Put adds a row. Keys must ascend.
func (w *Writer) Put(key, value []byte) { w.add(kindPut, key, value) }

// Delete adds the removal of a key.
func (w *Writer) Delete(key []byte) {
	w.add(kindDelete, key, nil)
	w.counts.deletions++
}

func (w *Writer) add(kind uint64, key, value []byte) {
	b, shared := &w.block, keysort.Alike(w.last, key)
	if w.counts.rows > 0 && w.err == nil && bytes.Compare(key[shared:], w.last[shared:]) <= 0 {
		w.err = ErrOrder
	}
	w.last = append(w.last[:shared], key[shared:]...)
	if b.rows%restartRows == 0 {
		b.restarts, shared = append(b.restarts, uint32(len(w.buf)-b.start)), 0
	}
	buf := appendLengths(w.buf, shared, len(key)-shared+keyTrailer, len(value))
	buf = binary.LittleEndian.AppendUint64(append(buf, key[shared:]...), kind)
	w.buf = append(buf, value...)
	w.filter.add(key)
	b.rows++
	w.counts.rows++
	w.counts.keyBytes += len(key) + keyTrailer
	w.counts.valueBytes += len(value)
	if len(w.buf)-b.start >= blockBytes {
		w.endRows()
	}
}

// endRows ends the open block, and adds its last key to the index.
func (w *Writer) endRows() {
	w.buf = appendRestarts(w.buf, w.block.restarts)
	var room [2 * binary.MaxVarintLen64]byte
	w.starts = append(w.starts, uint32(len(w.index)))
	w.index = appendWhole(w.index, w.last, w.endPart().append(room[:0]))
	w.block.rows, w.block.restarts = 0, w.block.restarts[:0]
}

// part writes a part that is no block of rows.
func (w *Writer) part(content []byte) handle {
	w.buf = append(w.buf, content...)
	return w.endPart()
}

// endPart ends what begins at the open block's start: a byte says that it is not compressed, and a checksum follows.
func (w *Writer) endPart() handle {
	start := w.block.start
	h := handle{w.written + start, len(w.buf) - start}
	w.buf = append(w.buf, 0)
	w.buf = binary.LittleEndian.AppendUint32(w.buf, uint32(xxhash.Sum64(w.buf[start:])))
	if len(w.buf) >= bufferBytes {
		w.flush()
	}
	w.block.start = len(w.buf)
	return h
}

func (w *Writer) flush() {
	if w.err == nil {
		_, w.err = w.to.Write(w.buf)
	}
	w.written, w.buf = w.written+len(w.buf), w.buf[:0]
}

// Finish writes the rest of the table, which must have a row.
func (w *Writer) Finish() error {
	if w.block.rows > 0 {
		w.endRows()
	}
	filter := w.part(w.filter.finish())
	index := w.part(appendRestarts(w.index, w.starts))
	properties := w.part(propertiesOf(w.counts, len(w.starts), filter, index))
	parts := w.part(listOf(map[string][]byte{filterName: filter.append(nil), propertiesName: properties.append(nil)}))
	w.buf = appendFooter(w.buf, parts, index)
	w.flush()
	return w.err
}
