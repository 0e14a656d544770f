// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"encoding/binary"
	"unsafe"

	"github.com/millrace/millrace/internal/plan"
)

// Limits on one allocation of a headerSlab, unless a single record needs more.
const (
	slabBytes   = 4 << 10
	slabHeaders = 100
	lentHeaders = 2048 // for the first allocation, if the slab lends its headers
)

// A headerSlab allocates the headers of neighboring records from shared memory. Normally that memory is never reused.
// If the slab lends its headers (see [Unread.LendHeaders]), they are valid only until its method reuse is called.
type headerSlab struct {
	bytes   []byte        // unused part of the current allocation
	headers []plan.Header // unused part of the current allocation of headers
	all     []plan.Header // the whole allocation, of which headers is the unused end
	lends   bool          // the slab lends its headers, and does not copy their bytes out of the fetch
}

// reuse invalidates the lent headers and reuses their memory.
func (m *headerSlab) reuse() {
	if m.lends {
		m.headers = m.all
	}
}

// grow allocates space for a record's n headers. Within limits, it adds the same space for each record that follows.
func (m *headerSlab) grow(n, records int) {
	size := min(n*records, slabHeaders)
	if m.lends { // double until all headers that are lent at one time fit
		size = max(min(n*records, lentHeaders), 2*len(m.all))
	}
	if m.headers = make([]plan.Header, max(n, size)); m.lends {
		m.all = m.headers
	}
}

// read decodes the n headers of a record from src, or returns nil if they are corrupt. records is the number of records
// that may still use the slab, including this one.
func (m *headerSlab) read(src []byte, n int64, records int) []plan.Header {
	if n <= 0 || n > int64(len(src)/minHeaderBytes) {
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
		// A string conversion would allocate for each header. The key's bytes cannot change: appending to a header's
		// value does not overwrite them, because each value's capacity ends with the value.
		headers[i].Key = unsafe.String(unsafe.SliceData(key), len(key))
	}
	if end > len(src) {
		return nil
	}
	return headers
}

// AppendHeaders appends the headers of a record in the batch encoding.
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
		if n += 2 + len(h.Key) + len(h.Value); len(h.Key)|len(h.Value) >= 0x40 { // otherwise each length takes one byte
			n += uvarintLen(uint64(len(h.Key))<<1) + uvarintLen(sizeOf(h.Value)) - 2
		}
	}
	return n
}
