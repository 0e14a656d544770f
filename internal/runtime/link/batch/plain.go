// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"unsafe"

	"github.com/millrace/millrace/internal/plan"
)

// readPlain is read for the usual records, whose numbers have at most three bytes. Only headers cost it a call. It stops at
// any other record, near the end of the body's capacity, and when dst is full. The room of dst must have no headers.
func (r *run) readPlain(dst []plan.Raw, limit int, slab *headerSlab) []plan.Raw {
	const front = 16 // bytes that may be read from the beginning of a record, or from the end of its key
	base, epoch, first := r.head.base(), r.head.epoch(), r.head.firstTime()
	room := dst[len(dst):min(cap(dst), limit)]
	room = room[:min(int64(len(room)), int64(r.left))]
	src, last := unsafe.Pointer(unsafe.SliceData(r.body)), min(len(r.body), cap(r.body)-front)
	n, begin := 0, 0
	for ; n < len(room) && begin <= last; n++ {
		length, at := short(src, begin)
		end := at + length>>1
		time, at := short(src, at+1)
		offset, at := short(src, at)
		keySize, key := short(src, at)
		keyEnd := key + keySize>>1
		if (length|offset)&1 != 0 || length|time|offset|keySize >= tooLong || keyEnd >= end || end > last || base+int64(offset>>1) < r.from {
			break
		}
		valueSize, value := short(src, keyEnd)
		tail := value + valueSize>>1
		if valueSize >= tooLong || tail >= end {
			break
		}
		raw := &room[n]
		raw.Key = unsafe.Slice((*byte)(unsafe.Add(src, key)), keySize>>1)
		raw.Value = unsafe.Slice((*byte)(unsafe.Add(src, value)), valueSize>>1)
		if (keySize|valueSize)&1 != 0 && !setNulls(raw, keySize, valueSize) {
			break
		}
		raw.Timestamp, raw.Offset, raw.Epoch = first+int64(time>>1^-(time&1)), base+int64(offset>>1), epoch
		if *(*byte)(unsafe.Add(src, tail)) != 0 {
			if raw.Headers = slab.read(r.body[tail:end], len(room)-n); raw.Headers == nil {
				break
			}
		}
		begin = end
	}
	r.body, r.left = r.body[begin:], r.left-uint32(n)
	return dst[:len(dst)+n]
}

// setNulls sets what has the size -1 to nil. It returns false for any other negative size. Sizes are in zigzag form.
func setNulls(raw *plan.Raw, keySize, valueSize int) bool {
	if keySize == 1 {
		raw.Key, keySize = nil, 0
	}
	if valueSize == 1 {
		raw.Value, valueSize = nil, 0
	}
	return (keySize|valueSize)&1 == 0
}

// tooLong is the least that short returns for a varint of more than three bytes.
const tooLong = 1 << 21

// short reads a varint of up to three bytes at src[at], and leaves it in zigzag form. It returns the position behind it.
func short(src unsafe.Pointer, at int) (v, next int) {
	b := (*[3]byte)(unsafe.Add(src, at))
	if v = int(b[0]); v < 0x80 {
		return v, at + 1
	}
	if v += int(b[1])<<7 - 0x80; v < 1<<14 {
		return v, at + 2
	}
	return v + int(b[2])<<14 - 1<<14, at + 3
}
