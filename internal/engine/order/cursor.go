// SPDX-License-Identifier: Apache-2.0

package order

import "encoding/binary"

// A Cursor says which records of a partition are processed. It is committed with the offset of the first one that is not.
type Cursor struct {
	Last  Key   // of the record that was processed last
	Count int64 // see [Entry.Number]
	// Next has for each writer, from NoWriter on, the offset behind its last processed record.
	Next []int64
}

// NewCursor returns the cursor of a partition whose records are processed up to an offset, and none behind it.
func NewCursor(offset int64) Cursor { return Cursor{Last: MinKey, Count: max(offset, 0)} }

// Has reports whether a record is processed.
func (c *Cursor) Has(writer int32, offset int64) bool {
	return int(writer+1) < len(c.Next) && offset < c.Next[writer+1]
}

// Pass notes that a record is processed.
func (c *Cursor) Pass(e *Entry) {
	for int(e.Writer+1) >= len(c.Next) {
		c.Next = append(c.Next, 0)
	}
	c.Next[e.Writer+1], c.Last, c.Count = e.Offset+1, e.Key, e.Number+1
}

// IsAhead reports whether any record from an offset on is processed.
func (c *Cursor) IsAhead(offset int64) bool { return c.writersAhead(offset) > 0 }

// writersAhead returns the length of Next without the writers at its end that have no processed record from an offset on.
func (c *Cursor) writersAhead(offset int64) int {
	n := len(c.Next)
	for n > 0 && c.Next[n-1] <= offset {
		n--
	}
	return n
}

// Append appends the cursor as it is committed with an offset.
func (c *Cursor) Append(dst []byte, offset int64) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(appendKey(dst, &c.Last, 0), uint64(c.Count)), uint64(offset))
	for _, next := range c.Next[:c.writersAhead(offset)] {
		dst = binary.AppendUvarint(dst, uint64(max(next-offset, 0)))
	}
	return dst
}

// ReadCursor reads what [Cursor.Append] has written, for a partition that is read from an offset on. It returns a new
// cursor for anything else.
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

// Cut notes that the partition has lost its records from an offset on, so that others get their offsets.
func (c *Cursor) Cut(offset int64) {
	for i, next := range c.Next {
		c.Next[i] = min(next, offset)
	}
}
