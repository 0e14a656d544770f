// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/plan"
)

// readPlain is read for the usual records, without a call: those without headers whose numbers have at most four
// bytes. It stops at any other, near the end of the batch, and when dst is full. The room of dst must have no headers.
func (r *run) readPlain(dst []plan.Raw, limit int) []plan.Raw {
	if r.head.attributes()&attrLogTime != 0 {
		return dst
	}
	const front = 4*5 + 1 // the most bytes that are looked at before a key
	base, epoch, first := r.head.base(), r.head.epoch(), r.head.firstTime()
	room := dst[len(dst):min(cap(dst), limit)]
	room = room[:min(int64(len(room)), int64(r.left))]
	src, n := r.body, 0
	for ; n < len(room) && len(src) >= front; n++ {
		length, at := short(src, 0)
		end := at + length
		if length < 0 || end > len(src)-front { // no look below can go beyond src
			break
		}
		time, a := short(src, at+1)
		offset, b := short(src, at+1+a)
		size, c := short(src, at+1+a+b)
		keyAt := at + 1 + a + b + c
		keyEnd := keyAt + max(size, 0)
		if max(at, a, b, c) > 4 || keyEnd >= end || base+int64(offset) < r.from {
			break
		}
		valueSize, d := short(src, keyEnd)
		if d > 4 || keyEnd+d+max(valueSize, 0) != end-1 || src[end-1] != 0 {
			break
		}
		raw := &room[n]
		raw.Key, raw.Value = nullable(src, keyAt, size), nullable(src, keyEnd+d, valueSize)
		raw.Timestamp, raw.Offset, raw.Epoch = first+int64(time), base+int64(offset), epoch
		src = src[end:]
	}
	r.body, r.left = src, r.left-uint32(n)
	return dst[:len(dst)+n]
}

// nullable returns size bytes from b[at] on, nil if size is negative.
func nullable(b []byte, at, size int) []byte {
	if size < 0 {
		return nil
	}
	return b[at : at+size : at+size]
}

// short reads a varint from the four bytes at b[at]. n is 5 if it is longer.
func short(b []byte, at int) (v, n int) {
	x := binary.LittleEndian.Uint32(b[at:])
	for v, n = int(x&0x7f), 1; x&0x80 != 0; n++ {
		x >>= 8
		v |= int(x&0x7f) << (7 * uint(n) & 31)
	}
	return v>>1 ^ -(v & 1), n
}
