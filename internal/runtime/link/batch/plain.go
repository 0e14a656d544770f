// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"github.com/millrace/millrace/internal/plan"
)

// readPlain is read for the usual records, without a call: those without headers whose numbers have at most three
// bytes. It stops at any other, near the end of the batch, and when dst is full. The room of dst must have no headers.
func (r *run) readPlain(dst []plan.Raw, limit int) []plan.Raw {
	if r.head.attributes()&attrLogTime != 0 {
		return dst
	}
	const front = 32 // bytes that are looked at before a key
	base, epoch, first := r.head.base(), r.head.epoch(), r.head.firstTime()
	room := dst[len(dst):min(cap(dst), limit)]
	room = room[:min(int64(len(room)), int64(r.left))]
	src, n := r.body, 0
	for ; n < len(room) && len(src) >= front; n++ {
		start := (*[front]byte)(src)
		length, at := short(start, 0)
		end := at + length
		time, at := short(start, at+1)
		offset, at := short(start, at)
		size, at := short(start, at)
		keyEnd := at + max(size, 0)
		if at >= tooLong || keyEnd >= end || end > len(src)-front || base+int64(offset) < r.from {
			break
		}
		valueSize, width := short((*[front]byte)(src[keyEnd:]), 0)
		if width >= tooLong || keyEnd+width+max(valueSize, 0) != end-1 || src[end-1] != 0 {
			break
		}
		raw := &room[n]
		raw.Key, raw.Value = nullable(src, at, size), nullable(src, keyEnd+width, valueSize)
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

// tooLong is added to a position behind a varint that short cannot read.
const tooLong = 64

// short reads a varint of up to three bytes at b[at], where at is below 16 or has tooLong added. It returns the position
// behind it.
func short(b *[32]byte, at int) (v, next int) {
	v, next = int(b[at&15]), at+1
	if v >= 0x80 {
		if v, next = v-0x80+int(b[at&15+1])<<7, at+2; v >= 1<<14 {
			if v, next = v-1<<14+int(b[at&15+2])<<14, at+3; v >= 1<<21 {
				next += tooLong
			}
		}
	}
	return v>>1 ^ -(v & 1), next
}
