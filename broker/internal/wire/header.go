// SPDX-License-Identifier: Apache-2.0

// Package wire checks a request before it is decoded.
//
// Package kmsg does the decoding, but it trusts the counts in a request. It accepts any array length if that many bytes
// follow, and any count of tagged fields. So a request of a few bytes can keep kmsg busy for minutes, and one of 100
// MiB can make it allocate many gigabytes. [Check] first walks the request by the schema of its key and version,
// without allocating. Afterwards every length in the request is known to be correct, and the number of its elements is
// bounded.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrTruncated means that a length in a request exceeds the bytes that the request has.
var ErrTruncated = errors.New("request is truncated")

// errNullArray means that a non-nullable array is null.
var errNullArray = errors.New("an array is null")

// ErrTooManyElements means that the arrays of a request together hold more elements than any real client sends.
var ErrTooManyElements = errors.New("request has too many elements")

var errLongString = errors.New("request has a string of more than 32767 bytes")

// A Header is the start of every request, as in version 1 of Kafka's request header. Version 2 adds tagged fields,
// which [Check] reads.
type Header struct {
	Key           int16
	Version       int16
	CorrelationID int32
	ClientID      string // "" if null
}

// ParseHeader reads the header of a request, which is given without its length prefix. It also returns the bytes after
// the header, which alias frame.
func ParseHeader(frame []byte) (Header, []byte, error) {
	if len(frame) < 10 {
		return Header{}, nil, fmt.Errorf("header of %d bytes: %w", len(frame), ErrTruncated)
	}
	h := Header{
		Key:           int16(binary.BigEndian.Uint16(frame)),
		Version:       int16(binary.BigEndian.Uint16(frame[2:])),
		CorrelationID: int32(binary.BigEndian.Uint32(frame[4:])),
	}
	n := int(int16(binary.BigEndian.Uint16(frame[8:])))
	rest := frame[10:]
	if n < 0 {
		return h, rest, nil
	}
	if n > len(rest) {
		return Header{}, nil, fmt.Errorf("client id of %d bytes: %w", n, ErrTruncated)
	}
	h.ClientID = string(rest[:n])
	return h, rest[n:], nil
}
