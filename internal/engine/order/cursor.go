// SPDX-License-Identifier: Apache-2.0

package order

import "encoding/binary"

// A Cursor records which records of a partition are processed. A single offset cannot express that, because records are
// processed in [Key] order, not in offset order. Only the records of one writer (an upstream task) are processed in
// offset order. The cursor is committed together with the offset of the first unprocessed record.
type Cursor struct {
	Last  Key   // of the record that was processed last
	Count int64 // the [Entry.Number] of the next record to process
	// Next holds, for each writer, the offset after its last processed record. The index is writer + 1.
	Next []int64
}

// NewCursor returns the cursor of a partition in which exactly the records before an offset are processed.
func NewCursor(offset int64) Cursor { return Cursor{Last: MinKey, Count: max(offset, 0)} }

// Has reports whether a record is processed.
func (c *Cursor) Has(writer int32, offset int64) bool {
	return int(writer+1) < len(c.Next) && offset < c.Next[writer+1]
}

// Pass marks a record as processed.
func (c *Cursor) Pass(e *Entry) {
	for int(e.Writer+1) >= len(c.Next) {
		c.Next = append(c.Next, 0)
	}
	c.Next[e.Writer+1], c.Last, c.Count = e.Offset+1, e.Key, e.Number+1
}

// IsAhead reports whether any record at or after the given offset is processed.
func (c *Cursor) IsAhead(offset int64) bool { return c.writersAhead(offset) > 0 }

// writersAhead returns how many elements of Next are needed at an offset. It omits the writers at the end of Next that
// have no processed record at or after that offset.
func (c *Cursor) writersAhead(offset int64) int {
	n := len(c.Next)
	for n > 0 && c.Next[n-1] <= offset {
		n--
	}
	return n
}

// Append appends the encoding of the cursor, for a commit of the given offset.
func (c *Cursor) Append(dst []byte, offset int64) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(appendKey(dst, &c.Last, 0), uint64(c.Count)), uint64(offset))
	for _, next := range c.Next[:c.writersAhead(offset)] {
		dst = binary.AppendUvarint(dst, uint64(max(next-offset, 0)))
	}
	return dst
}

// ReadCursor decodes the output of [Cursor.Append], for a partition that is read from an offset on. If b is not a valid
// cursor, it returns NewCursor(offset).
func ReadCursor(b []byte, offset int64) Cursor {
	in := reader{from: b}
	var c Cursor
	in.key(&c.Last, 0)
	c.Count = int64(in.uvarint())
	committed := int64(in.uvarint())
	for in.left() > 0 {
		c.Next = append(c.Next, committed+int64(in.uvarint()))
	}
	switch {
	case in.failed:
		return NewCursor(offset)
	case offset < committed:
		c.Cut(offset)
	}
	return c
}

// Cut handles a truncation of the partition at an offset. New records will reuse the offsets from there on, so they are
// marked as unprocessed.
func (c *Cursor) Cut(offset int64) {
	for i, next := range c.Next {
		c.Next[i] = min(next, offset)
	}
}
