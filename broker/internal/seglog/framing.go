// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"fmt"
	"math/bits"
)

// checkRecords checks that b is exactly n well-formed records with offset deltas 0, 1, ...
func checkRecords(b []byte, n int32) error {
	rest, first := skipCommon(b, n)
	return checkRecordsFrom(rest, first, n)
}

// checkRecordsFrom is like checkRecords, but b begins with the record whose index is first.
func checkRecordsFrom(b []byte, first, n int32) error {
	for i := first; i < n; i++ {
		size, w := varint(b)
		if w <= 0 || size < 0 || size > int64(len(b)-w) {
			return fmt.Errorf("%w: length of record %d", ErrInvalidRecord, i)
		}
		rec := b[w : w+int(size)]
		b = b[w+int(size):]
		if len(rec) == 0 {
			return fmt.Errorf("%w: record %d is empty", ErrInvalidRecord, i)
		}
		_, tw := varint(rec[1:])
		if tw <= 0 {
			return fmt.Errorf("%w: timestamp of record %d", ErrInvalidRecord, i)
		}
		delta, dw := varint(rec[1+tw:])
		if dw <= 0 || delta != int64(i) {
			return fmt.Errorf("%w: offset delta of record %d", ErrInvalidRecord, i)
		}
		if !fieldsFit(rec[1+tw+dw:]) {
			return fmt.Errorf("%w: key, value or headers of record %d", ErrInvalidRecord, i)
		}
	}
	if len(b) != 0 {
		return fmt.Errorf("%w: %d bytes follow the last record", ErrInvalidRecord, len(b))
	}
	return nil
}

// fieldsFit reports whether b consists of exactly a record's key, value and headers.
func fieldsFit(b []byte) bool {
	_, b = nullable(b)
	_, b = nullable(b)
	return headersFit(b)
}

// headersFit reports whether b consists of exactly a header count and that many headers.
func headersFit(b []byte) bool {
	n, w := varint(b)
	if w <= 0 || n < 0 {
		return false
	}
	for b = b[w:]; n > 0; n-- {
		name, rest := nullable(b)
		if _, b = nullable(rest); name == nil || b == nil {
			return false
		}
	}
	return len(b) == 0
}

// shortFieldEnd returns the end of the key or value whose length prefix is at b[at:]. If the prefix is invalid or
// longer than two bytes, it returns len(b).
func shortFieldEnd(b []byte, at int) int {
	if at+1 >= len(b) {
		return len(b)
	}
	size, w := twoBytes(b[at], b[at+1])
	if size != 1 && size&^0x3ffe != 0 { // in zigzag encoding, 1 is null and other odd values are negative
		return len(b)
	}
	return at + w + size>>1
}

// skipCommon is the fast path of checkRecords. It skips up to n valid records at the front of b, and returns the
// remaining bytes and the index of their first record. It stops at a record with unusually long varints: more than two
// bytes for a length, five for the timestamp delta, or three for the offset delta.
func skipCommon(b []byte, n int32) (rest []byte, i int32) {
	const front, more = 16, 0x80 // the bytes examined per record, and the varint continuation bit
	at := 0
	// Record i must have the offset delta i. To compare without decoding, the variable delta holds i as an encoded
	// varint, with the first byte in the lowest bits. mask covers the bytes of that varint.
	for delta, mask := uint64(0), uint64(0xff); i < min(n, 1<<20) && at <= len(b)-front; i++ {
		head := (*[front]byte)(b[at:])
		length, w := int(head[0]), 1
		if length >= more {
			length, w = length-more+int(head[1])<<7, 2
		}
		numbers := binary.LittleEndian.Uint64(head[w+1:]) // after the attributes
		timeBits := bits.TrailingZeros64(^numbers&0x8080808080) + 1
		end := at + w + length>>1
		holdsNumbers := length&^0x3ffe == 0 && length>>1 > 8 // an odd length is negative
		if !holdsNumbers || end > len(b) || timeBits > 40 || numbers>>(timeBits&63)&mask != delta {
			break
		}
		key := at + w + 1 + (timeBits+bits.Len64(mask))/8
		headers := shortFieldEnd(b, shortFieldEnd(b, key))
		if headers >= end || (headers != end-1 || b[headers] != 0) && !headersFit(b[headers:end]) {
			break
		}
		at = end
		if delta += 2; delta&0x7f == 0 { // the first byte has overflowed, so encode the varint anew
			var next [8]byte
			mask = 1<<(8*binary.PutVarint(next[:], int64(i)+1)) - 1
			delta = binary.LittleEndian.Uint64(next[:])
		}
	}
	return b[at:], i
}
