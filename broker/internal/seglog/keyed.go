// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"math/bits"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// Keyed is a filter that speeds up the validation of produced records. It matches the common records that need no
// further checks: those that are well-formed, have a key and no headers, are at most [KeyedBytes] long, and have a
// timestamp within the bounds. Skipping such a record is much faster than parsing it.
type Keyed struct {
	Earliest, Latest int64 // the bounds of the timestamp in ms, both inclusive
	OrNull           bool  // records with a null key match too
	Passed           int32 // records skipped so far
}

// KeyedBytes is the length of the longest record that [Keyed] matches.
const KeyedBytes = 1 << 13

// pass skips the matching records at the front of b. The argument first is the index of b's first record in the batch.
// pass may stop early, and never skips the last record of the batch.
func (k *Keyed) pass(h *recordbatch.Header, b []byte, first int32) (bytes int, records int32) {
	const front = 24 // bytes examined
	if h.LogAppendTime() {
		return 0, 0
	}
	for most := min(h.Records-1, h.LastOffsetDelta) - first; records < most && bytes <= len(b)-front; records++ {
		head := (*[front]byte)(b[bytes:])
		length, w := twoBytes(head[0], head[1])
		time, tw := fiveBytes(binary.LittleEndian.Uint64(head[w+1:])) // after the attributes
		at := w + 1 + tw
		offset, ow := fiveBytes(binary.LittleEndian.Uint64(head[at&15:]))
		at += ow
		keySize, kw := twoBytes(head[at&15], head[at&15+1])
		if keySize == 1 && k.OrNull {
			keySize = 0
		}
		end, keyEnd := bytes+w+length>>1, bytes+at+kw+keySize>>1
		// An odd zigzag value is negative, and a varint of more than two bytes is too large.
		if (length|keySize)&^0x3ffe != 0 || tw > 5 || ow > 5 || offset != 2*int64(first+records) || end > len(b) || keyEnd+2 > end {
			break
		}
		valueSize, vw := twoBytes(b[keyEnd], b[keyEnd+1])
		timestamp := h.BaseTimestamp + (time>>1 ^ -(time & 1))
		if valueSize != 1 && valueSize&^0x3ffe != 0 || keyEnd+vw+valueSize>>1 != end-1 || b[end-1] != 0 ||
			timestamp < k.Earliest || timestamp > k.Latest {
			break
		}
		bytes = end
	}
	k.Passed += records
	return bytes, records
}

// twoBytes decodes a varint of up to two bytes, and returns its value, still zigzag-encoded, and its width. For a
// longer varint, the value is 1<<14 or more.
func twoBytes(first, second byte) (v, width int) {
	if first < 0x80 {
		return int(first), 1
	}
	return int(first) - 0x80 + int(second)<<7, 2
}

// fiveBytes decodes the varint in the low bytes of a word, and returns its value, still zigzag-encoded, and its width.
// If the width is above five, the value is undefined.
func fiveBytes(word uint64) (v int64, width int) {
	last := bits.TrailingZeros64(^word&0x8080808080 | 0x80<<40)
	word &= 1<<(last&63) - 1
	return int64(word&0x7f | word>>1&(0x7f<<7) | word>>2&(0x7f<<14) | word>>3&(0x7f<<21) | word>>4&(0x7f<<28)), last/8 + 1
}
