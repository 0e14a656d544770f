// SPDX-License-Identifier: Apache-2.0

// Package rowcodec encodes the building blocks of the rows of several stores: varints, length-prefixed values and
// headers. These encodings are part of the stores' on-disk formats.
package rowcodec

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// AppendBytes appends len(b)+2 as a uvarint and then b. If ok is false it appends only 0. The prefix 1 is for nulls.
func AppendBytes(dst, b []byte, ok bool) []byte {
	if !ok {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))+2), b...)
}

// AppendValue appends an encoded value as AppendBytes does. The null of its type is written as 1.
func AppendValue[V any](dst []byte, values serde.Serde[V], v opt.V[V]) ([]byte, error) {
	switch {
	case !v.OK:
		return append(dst, 0), nil
	case values.IsNull != nil && values.IsNull(v.Value):
		return append(dst, 1), nil
	}
	b, err := values.Append(dst, v.Value)
	return withLength(dst, b, err)
}

// AppendAt is AppendValue for a pointer to the value, which is nil if there is none.
func AppendAt(dst []byte, values *serdecore.Untyped, p any) ([]byte, error) {
	switch {
	case p == nil:
		return append(dst, 0), nil
	case values.IsNull(p):
		return append(dst, 1), nil
	}
	b, err := values.Append(dst, p)
	return withLength(dst, b, err)
}

// withLength inserts the length prefix of a value into b, which is dst with that value appended.
func withLength(dst, b []byte, err error) ([]byte, error) {
	if err != nil {
		return dst, err
	}
	var length [binary.MaxVarintLen64]byte
	return slices.Insert(b, len(dst), binary.AppendUvarint(length[:0], uint64(len(b)-len(dst))+2)...), nil
}

// AppendHeaders appends the number of headers, and then the length-prefixed key and value of each.
func AppendHeaders(dst []byte, headers []processor.Header) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(headers)))
	for _, x := range headers {
		dst = binary.AppendUvarint(dst, uint64(len(x.Key)))
		dst = append(dst, x.Key...)
		dst = AppendBytes(dst, x.Value, x.Value != nil)
	}
	return dst
}

// A Reader decodes the fields of a row. After a failure all its methods return zero values.
type Reader struct {
	Rest    []byte
	Err     error
	Damaged error // the error to which Err is set on a failure
}

// Fail marks the row as damaged.
func (r *Reader) Fail() { r.Rest, r.Err = nil, r.Damaged }

// Varint reads a signed number.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.Rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// Below reads a signed number that must be from 0 to limit-1.
func (r *Reader) Below(limit int) int {
	n := r.Varint()
	if n < 0 || n >= int64(limit) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Uvarint reads an unsigned number.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// Next returns the next n bytes of the row.
func (r *Reader) Next(n uint64) []byte {
	if n > uint64(len(r.Rest)) {
		r.Fail()
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// Bytes reads a field written by AppendBytes.
func (r *Reader) Bytes() (b []byte, ok bool) {
	switch n := r.Uvarint(); {
	case r.Err != nil || n == 0:
		return nil, false
	case n == 1:
		r.Fail()
		return nil, false
	default:
		b = r.Next(n - 2)
		return b, r.Err == nil
	}
}

// Headers reads headers written by AppendHeaders. They share no memory with the row.
func (r *Reader) Headers() (headers []processor.Header) {
	for n := r.Uvarint(); n > 0 && r.Err == nil; n-- {
		x := processor.Header{Key: string(r.Next(r.Uvarint()))}
		if value, ok := r.Bytes(); ok {
			x.Value = append([]byte{}, value...)
		}
		headers = append(headers, x)
	}
	return headers
}

// Encoded reads a field written by AppendValue, and returns the input for the serde's Decode: nil for a null.
func (r *Reader) Encoded() (b []byte, ok bool) {
	if r.Err == nil && len(r.Rest) > 0 && r.Rest[0] == 1 {
		r.Rest = r.Rest[1:]
		return nil, true
	}
	return r.Bytes()
}

// Value reads and decodes a field written by AppendValue. It returns the serde's error, or r.Err if the row is damaged.
func Value[V any](r *Reader, values serde.Serde[V]) (v opt.V[V], err error) {
	b, ok := r.Encoded()
	if !ok {
		return v, r.Err
	}
	v.OK = true
	v.Value, err = values.Decode(b)
	return v, err
}
