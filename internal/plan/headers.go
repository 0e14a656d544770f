// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"
	"unsafe"
)

// Headers are the headers of a record, in order. A name may occur several times. Records share their headers, so no
// method changes them in place.
type Headers []Header

// Get returns the value of the last header of a name, and whether there is one.
func (h Headers) Get(name string) (value []byte, ok bool) {
	for _, x := range slices.Backward(h) {
		if x.Key == name {
			return slices.Clip(x.Value), true
		}
	}
	return nil, false
}

// Text returns the value of the last header of a name as a string, "" if there is none.
func (h Headers) Text(name string) string {
	value, _ := h.Get(name)
	return string(value)
}

// With returns a copy that has one header of that name, at its end. The value must not be changed afterwards.
func (h Headers) With(name string, value []byte) Headers {
	return append(h.others(name), Header{name, value})
}

// Without returns the headers that have another name.
func (h Headers) Without(name string) Headers {
	if _, ok := h.Get(name); !ok {
		return slices.Clip(h)
	}
	return slices.Clip(h.others(name))
}

// others copies the headers of other names, with room for one more.
func (h Headers) others(name string) Headers {
	others := make(Headers, 0, len(h)+1)
	for _, x := range h {
		if x.Key != name {
			others = append(others, x)
		}
	}
	return others
}

// OwnHeaders gives the headers of r memory of their own, if they are kept. As fetched, they hold that of many records.
func OwnHeaders(r *Raw, kept bool) {
	if kept && len(r.Headers) > 0 {
		r.Headers = CloneHeaders(r.Headers)
	}
}

// CloneHeaders returns a copy that shares no memory with headers. With unsafe, all keys and values take one allocation.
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
