// SPDX-License-Identifier: Apache-2.0

// Package sst writes a sorted table in the block-based format of RocksDB, for the library to ingest. The library's own
// writer costs a call and several copies per row.
//
// A table has, in this order: blocks of rows, the filter, the index, the properties, the list of these parts, and a footer.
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

// A Format says how a table is written. The zero value is the fastest to write and to search.
type Format struct {
	// Compressed compresses blocks of rows with LZ4.
	Compressed bool
	// PieceBytes is the size of the pieces of filter and index. With 0 a reader needs each as a whole.
	PieceBytes int
}

// A Writer writes one table. It keeps its first error, which Finish returns.
type Writer struct {
	to      io.Writer
	err     error
	buf     []byte // what is not written yet; it ends with the open block
	written int    // bytes before buf

	format     Format
	compressor *compressor // nil unless the format is compressed
	expected   int         // rows
	block      block
	last       []byte // key of the last row
	counts     counts

	filters, indexes []piece // that have ended
	filter           filter
	filterEnd        int // the count of rows at which the next piece begins, if one does
	index            index
}

// counts are the properties that depend on the rows.
type counts struct{ rows, deletions, keyBytes, valueBytes, blocks int }

// A block is the open block of rows.
type block struct {
	start    int // in buf
	rows     int
	restarts []uint32 // from start
}

// NewWriter begins a table of about so many rows. More of them only make its filter less sharp.
func NewWriter(to io.Writer, rows int, f Format) *Writer {
	w := &Writer{to: to, buf: make([]byte, 0, bufferBytes+2*blockBytes), format: f, expected: rows, filterEnd: -1}
	if f.Compressed {
		w.compressor = new(compressor)
	}
	w.beginFilter()
	return w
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
	if len(w.buf)-b.start >= blockBytes {
		w.endRows(between(w.last, key, shared))
	}
	if w.counts.rows == w.filterEnd {
		w.endFilter()
		w.beginFilter()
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
}

// between returns a short key that is not before last, and is before next. Both share so many bytes.
func between(last, next []byte, shared int) []byte {
	if shared+1 < min(len(last), len(next)) {
		return next[:shared+1]
	}
	return last
}

// endRows ends the open block. The index leads there for keys up to last.
func (w *Writer) endRows(last []byte) {
	w.buf = appendRestarts(w.buf, w.block.restarts)
	compression := byte(uncompressed)
	if w.compressor != nil {
		var length int
		length, compression = w.compressor.compress(w.buf[w.block.start:])
		w.buf = w.buf[:w.block.start+length]
	}
	w.index.add(last, w.endPart(compression))
	if most := w.format.PieceBytes; most > 0 && w.index.bytes() >= most {
		w.endIndex(last)
	}
	w.counts.blocks++
	w.block.rows, w.block.restarts = 0, w.block.restarts[:0]
}

// part writes a part that is no block of rows.
func (w *Writer) part(content []byte) handle {
	w.buf = append(w.buf, content...)
	return w.endPart(uncompressed)
}

// endPart ends what begins at the open block's start: its compression and a checksum follow.
func (w *Writer) endPart(compression byte) handle {
	start := w.block.start
	h := handle{w.written + start, len(w.buf) - start}
	w.buf = append(w.buf, compression)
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
	w.endRows(w.last)
	if w.endFilter(); w.index.bytes() > 0 {
		w.endIndex(w.last)
	}
	filter, allFilters := w.writePieces(w.filters)
	index, allIndexes := w.writePieces(w.indexes)
	properties := w.part(w.format.properties(w.counts, allFilters, allIndexes))
	parts := w.part(listOf(map[string][]byte{w.format.filterName(): filter.append(nil), propertiesName: properties.append(nil)}))
	w.buf = appendFooter(w.buf, parts, index)
	w.flush()
	return w.err
}
