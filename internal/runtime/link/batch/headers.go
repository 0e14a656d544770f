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
)

// A headerSlab is the memory in which the headers of neighbouring records lie side by side. It is never used again.
type headerSlab struct {
	bytes   []byte // those that are free
	headers []plan.Header
	given   bool // the fetch is never used again either, so bytes stay in it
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
		m.headers = make([]plan.Header, max(n, min(n*records, slabHeaders)))
	}
	headers, own := m.headers[:n:n], src
	if m.headers = m.headers[n:]; !m.given {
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
		if headers[i].Key = unsafe.String(&own[key], keyEnd-key); valueSize != 1 { // no value reaches the key, so it does not change
			headers[i].Value = own[value:at:at]
		}
	}
	return headers
}

// AppendHeaders appends the headers of a record as they stand in a batch.
func AppendHeaders(dst []byte, headers ...plan.Header) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(headers))<<1)
	for i := range headers {
		h := &headers[i]
		dst = append(binary.AppendUvarint(dst, uint64(len(h.Key))<<1), h.Key...)
		dst = append(binary.AppendUvarint(dst, uint64(sizeOf(h.Value))), h.Value...)
	}
	return dst
}

// headersLen returns how many bytes [AppendHeaders] appends.
func headersLen(headers []plan.Header) int {
	n := uvarintLen(uint64(len(headers)) << 1)
	for i := range headers {
		h := &headers[i]
		n += uvarintLen(uint64(len(h.Key))<<1) + len(h.Key) + uvarintLen(uint64(sizeOf(h.Value))) + len(h.Value)
	}
	return n
}
