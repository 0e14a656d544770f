// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/plan"
)

// The most that one allocation of a headerSlab takes, unless a single record needs more.
const (
	slabBytes   = 4 << 10
	slabHeaders = 100
	lentHeaders = 2048 // of the first one, if it lends
)

// A headerSlab is the memory in which the headers of neighbouring records lie side by side. Unless it lends them, it is
// never used again.
type headerSlab struct {
	bytes   []byte        // those that are free
	headers []plan.Header // the same
	all     []plan.Header // the allocation that headers is the end of
	lends   bool          // bytes stay in the fetch, and headers are valid until reuse
}

// reuse ends the life of the headers that are lent.
func (m *headerSlab) reuse() {
	if m.lends {
		m.headers = m.all
	}
}

// grow makes room for n headers, which so many records may have.
func (m *headerSlab) grow(n, records int) {
	size := min(n*records, slabHeaders)
	if m.lends { // until it holds all that are lent at a time
		size = max(min(n*records, lentHeaders), 2*len(m.all))
	}
	if m.headers = make([]plan.Header, max(n, size)); m.lends {
		m.all = m.headers
	}
}

// read decodes the headers that are all of src, if their numbers have at most three bytes. Else it returns nil.
// Three bytes behind src must be readable. records is how many may still need the slab, with this one.
func (m *headerSlab) read(src []byte, records int) []plan.Header {
	from := unsafe.Pointer(unsafe.SliceData(src))
	n, at := short(from, 0)
	if n&1 != 0 || n >= tooLong || n == 0 || n>>1 > len(src)/leastHeader {
		return nil
	}
	if n >>= 1; n > len(m.headers) {
		m.grow(n, records)
	}
	headers, own := m.headers[:n:n], src
	if m.headers = m.headers[n:]; !m.lends {
		if len(src) > len(m.bytes) {
			m.bytes = make([]byte, max(len(src), min(len(src)*records, slabBytes)))
		}
		own, m.bytes = m.bytes[:len(src)], m.bytes[len(src):]
		copy(own, src)
	}
	for i := range headers {
		if at >= len(own) {
			return nil
		}
		keySize, key := short(from, at)
		keyEnd := key + keySize>>1
		if keySize&1 != 0 || keySize >= tooLong || keyEnd >= len(own) {
			return nil
		}
		valueSize, value := short(from, keyEnd)
		if at = value + valueSize>>1; valueSize&1 != 0 && valueSize != 1 || valueSize >= tooLong || at > len(own) {
			return nil
		}
		h := &headers[i]
		h.Key, h.Value = unsafe.String(&own[key], keyEnd-key), own[value:at:at] // no value reaches the key, so it does not change
		if valueSize == 1 {
			h.Value = nil
		}
	}
	return headers
}

// AppendHeaders appends the headers of a record as they stand in a batch.
func AppendHeaders(dst []byte, headers ...plan.Header) []byte {
	n := headersLen(headers)
	dst = slices.Grow(dst, n)[:len(dst)+n]
	putHeaders(dst[len(dst)-n:], headers)
	return dst
}

// putHeaders writes headers to dst, which has their [headersLen]. So the parts need no checks of bounds.
func putHeaders(dst []byte, headers []plan.Header) {
	to := unsafe.Pointer(unsafe.SliceData(dst))
	at := putUvarint(to, 0, uint32(len(headers))<<1)
	for i := range headers {
		h := &headers[i]
		key := unsafe.Slice(unsafe.StringData(h.Key), len(h.Key))
		if at = putUvarint(to, at, uint32(len(key))<<1); !copyShort(unsafe.Add(to, at), key) {
			copy(dst[at:], key)
		}
		if at = putUvarint(to, at+len(key), sizeOf(h.Value)); len(h.Value) > 0 && !copyShort(unsafe.Add(to, at), h.Value) {
			copy(dst[at:], h.Value)
		}
		at += len(h.Value)
	}
}

// putUvarint writes u at to[at], and returns the position behind it. The checks of bounds in binary.PutUvarint would cost
// a pass-through with headers about 2 %.
func putUvarint(to unsafe.Pointer, at int, u uint32) int {
	for ; u >= 0x80; u, at = u>>7, at+1 {
		*(*byte)(unsafe.Add(to, at)) = byte(u) | 0x80
	}
	*(*byte)(unsafe.Add(to, at)) = byte(u)
	return at + 1
}

// headersLen returns how many bytes [AppendHeaders] appends.
func headersLen(headers []plan.Header) int {
	n := 1
	if len(headers) >= 0x40 {
		n = uvarintLen(uint64(len(headers)) << 1)
	}
	for i := range headers {
		h := &headers[i]
		if n += 2 + len(h.Key) + len(h.Value); len(h.Key)|len(h.Value) >= 0x40 { // else each length has one byte
			n += uvarintLen(uint64(len(h.Key))<<1) + uvarintLen(uint64(sizeOf(h.Value))) - 2
		}
	}
	return n
}
