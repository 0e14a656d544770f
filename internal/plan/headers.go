// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"unsafe"

	"github.com/millrace/millrace/topic"
)

// Headers is declared in package topic, where programs can look it up.
type Headers = topic.Headers

// OwnHeaders copies the headers of r if kept is true. Fetched headers share memory with many other records, so keeping
// them without a copy would pin all that memory.
func OwnHeaders(r *Raw, kept bool) {
	if kept && len(r.Headers) > 0 {
		r.Headers = CloneHeaders(r.Headers)
	}
}

// CloneHeaders returns a copy that shares no memory with headers. It uses unsafe to put all keys and values into one
// allocation.
func CloneHeaders(headers []Header) []Header {
	size := 0
	for _, h := range headers {
		size += len(h.Key) + len(h.Value)
	}
	clone, own := make([]Header, len(headers)), make([]byte, size)
	for i, h := range headers {
		n := copy(own, h.Key)
		if clone[i].Key, own = unsafe.String(unsafe.SliceData(own), n), own[n:]; h.Value != nil {
			n = copy(own, h.Value)
			clone[i].Value, own = own[:n:n], own[n:]
		}
	}
	return clone
}
