// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"sync"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// The write buffer of a join's store has its rows in insertion order (see [journal]). The changelog accepts that order,
// and most lookups are served by a cache. Only the remaining lookups, and merges of buffers, need key order. So the
// buffer is sorted on demand. With a short join window, its rows usually expire first, and it is never sorted.

// A sortedBuffer is a copy of such a buffer in key order, built on demand. The two share their data.
type sortedBuffer struct {
	once   sync.Once
	buffer *WriteBuffer
}

// inOrder returns the write buffer with its records in key order. It is safe for concurrent use.
func (l *WriteBuffer) inOrder() *WriteBuffer {
	if l.sorted == nil {
		return l
	}
	return l.sortedCopy()
}

func (l *WriteBuffer) sortedCopy() *WriteBuffer {
	l.sorted.once.Do(func() { l.sorted.buffer = l.sort() })
	return l.sorted.buffer
}

func (l *WriteBuffer) sort() *WriteBuffer {
	sorted := &WriteBuffer{
		recs: make([]bufferRec, l.Len()), fresh: make([]bool, l.Len()), data: l.data,
		layout: l.layout, marks: l.marks, keepFrom: l.keepFrom, rows: l.rows, floor: l.floor,
	}
	first := copy(sorted.recs, l.recs[:l.firstRow()]) // the time metadata stays first
	scratch := keysort.NewScratch()
	defer scratch.Free()
	items := keysort.Numbered(scratch.For(l.Len()), l.Len()-first)
	for i, it := range keysort.Sort(items, func(row uint32) []byte { return l.key(first + int(row)) }) {
		sorted.recs[first+i], sorted.fresh[first+i] = l.recs[first+int(it.Index)], l.fresh[first+int(it.Index)]
	}
	return sorted
}

// sortedBytes returns the memory of the sorted copy, even before it is built.
func (l *WriteBuffer) sortedBytes() int64 {
	if l.sorted == nil {
		return 0
	}
	return int64(l.Len()) * placeBytes
}

// allInOrder returns the write buffers, each with its records in key order.
func allInOrder(buffers []*WriteBuffer) []*WriteBuffer {
	sorted := make([]*WriteBuffer, len(buffers))
	for i, l := range buffers {
		sorted[i] = l.inOrder()
	}
	return sorted
}
