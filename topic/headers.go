// SPDX-License-Identifier: Apache-2.0

package topic

import "slices"

// A Header is one header of a record.
type Header struct {
	Key   string
	Value []byte // nil is a null, which differs from an empty value
}

// Headers are the headers of a record, in order. A name may occur several times. Records share their headers, so no
// method changes them in place.
type Headers []Header

// Get returns the value of the last header with the given name, and whether there is one.
func (h Headers) Get(name string) (value []byte, ok bool) {
	for _, x := range slices.Backward(h) {
		if x.Key == name {
			return slices.Clip(x.Value), true
		}
	}
	return nil, false
}

// Text returns the value of the last header with the given name as a string, or "" if there is none.
func (h Headers) Text(name string) string {
	value, _ := h.Get(name)
	return string(value)
}

// With returns a copy that ends with the given header and has no other header of that name. The value must not be
// changed afterwards.
func (h Headers) With(name string, value []byte) Headers {
	return append(h.others(name), Header{name, value})
}

// Without returns the headers except those with the given name.
func (h Headers) Without(name string) Headers {
	if _, ok := h.Get(name); !ok {
		return slices.Clip(h)
	}
	return slices.Clip(h.others(name))
}

// others copies the headers with other names, leaving capacity for one more.
func (h Headers) others(name string) Headers {
	others := make(Headers, 0, len(h)+1)
	for _, x := range h {
		if x.Key != name {
			others = append(others, x)
		}
	}
	return others
}
