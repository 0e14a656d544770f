// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"encoding/binary"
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

// read decodes the n headers of a record from src, or returns nil if they are damaged. records is how many may still need
// the slab, with this one.
func (m *headerSlab) read(src []byte, n int64, records int) []plan.Header {
	if n <= 0 || n > int64(len(src)/leastHeader) {
		return nil
	}
	if int(n) > len(m.headers) {
		m.grow(int(n), records)
	}
	headers := m.headers[:n:n]
	if m.headers = m.headers[n:]; !m.lends {
		if len(src) > len(m.bytes) {
			m.bytes = make([]byte, max(len(src), min(len(src)*records, slabBytes)))
		}
		copy(m.bytes, src)
		src, m.bytes = m.bytes[:len(src)], m.bytes[len(src):]
	}
	end := 0
	for i := range headers {
		size, at := uvarint(src, end)
		key, at := field(src, at, size)
		size, at = uvarint(src, at)
		headers[i].Value, end = field(src, at, size)
		// A conversion would allocate for each header. The bytes do not change, since no value's capacity reaches them.
		headers[i].Key = unsafe.String(unsafe.SliceData(key), len(key))
	}
	if end > len(src) {
		return nil
	}
	return headers
}

// AppendHeaders appends the headers of a record as they stand in a batch.
func AppendHeaders(dst []byte, headers ...plan.Header) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(headers))<<1)
	for i := range headers {
		h := &headers[i]
		dst = append(binary.AppendUvarint(dst, uint64(len(h.Key))<<1), h.Key...)
		dst = append(binary.AppendUvarint(dst, sizeOf(h.Value)), h.Value...)
	}
	return dst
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
			n += uvarintLen(uint64(len(h.Key))<<1) + uvarintLen(sizeOf(h.Value)) - 2
		}
	}
	return n
}
