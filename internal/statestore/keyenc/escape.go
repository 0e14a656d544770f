// SPDX-License-Identifier: Apache-2.0

// Package keyenc defines the key layouts of window, session and list stores. In a backing store, keys sort as bytes. In
// a changelog, they have the layout of Kafka Streams (WindowKeySchema.java, SessionKeySchema.java).
//
//	in a backing store                                   in a changelog
//	segment | escaped key | start | seq uint32           key | start | seq     windows
//	start | escaped key | seq uint32                     key | start | seq     windows, by time
//	segment | escaped key | end | start                  key | end | start     sessions
//	escaped key | seq uint64                             the same              lists
//
// Times are int64 ms since the Unix epoch. In a backing store their sign bit is flipped, so that they sort as bytes. A
// segment is floor(time / segment length), where time is the start of a window or the end of a session.
//
// Keys are escaped so that their end can be found, and no key is a prefix of another. A zero byte becomes 00 ff, and
// the bytes 00 01 end the key: 61 00 62 becomes 61 00 ff 62 00 01. Escaping preserves the order.
package keyenc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
)

// ErrBad means that bytes are not a valid key of the layout.
var ErrBad = errors.New("keyenc: not a key of this layout")

const (
	zero     = 0x00
	escaped  = 0xff // after a zero: the zero belongs to the key
	ended    = 0x01 // after a zero: the key ends
	timeLen  = 8
	flipSign = 1 << 63
)

// AppendTime appends t so that the bytes of times are ordered as the times are.
func AppendTime(dst []byte, t int64) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(t)^flipSign)
}

// Time decodes a time written by AppendTime. b must have at least 8 bytes.
func Time(b []byte) int64 { return int64(binary.BigEndian.Uint64(b) ^ flipSign) }

// AppendEscaped appends key, escaped and terminated. The two slices must not overlap.
func AppendEscaped(dst, key []byte) []byte {
	le, at, n := binary.LittleEndian, len(dst), len(key)
	if n >= 8 && n <= 16 && at+n+2 <= cap(dst) { // the key fits into two words
		if first, last := le.Uint64(key), le.Uint64(key[n-8:]); !hasZero(first) && !hasZero(last) {
			dst = dst[:at+n+2]
			le.PutUint64(dst[at:], first)
			le.PutUint64(dst[at+n-8:], last)
			dst[at+n], dst[at+n+1] = zero, ended
			return dst
		}
	}
	if n <= shortKey {
		return appendShort(dst, key)
	}
	for end := nextZero(key); end >= 0; end = nextZero(key) {
		dst, key = append(append(dst, key[:end]...), zero, escaped), key[end+1:]
	}
	return append(append(dst, key...), zero, ended)
}

// hasZero reports whether a byte of word is zero.
func hasZero(word uint64) bool { return (word-0x0101010101010101)&^word&0x8080808080808080 != 0 }

// shortKey is the length up to which a key is escaped byte by byte. Numbers are short, and mostly zeros.
const shortKey = 16

// appendShort is AppendEscaped without a branch that depends on the bytes.
func appendShort(dst, key []byte) []byte {
	n, most := len(dst), 2*len(key)+2
	dst = slices.Grow(dst, most)[:n+most]
	for _, c := range key {
		dst[n], dst[n+1] = c, escaped
		n += 1 + int((uint32(c)-1)>>31) // keep the escape byte only after a zero
	}
	dst[n], dst[n+1] = zero, ended
	return dst[:n+2]
}

// nextZero returns the index of the first zero of b, or -1. In a number, zeros follow each other and need no search.
func nextZero(b []byte) int {
	if len(b) > 0 && b[0] == zero {
		return 0
	}
	return bytes.IndexByte(b, zero)
}

// Unescape reads an escaped key from the front of b. If the key has no zeros, the result aliases b. Otherwise it
// overwrites dst, which may be nil.
func Unescape(dst, b []byte) (key, rest []byte, err error) {
	end := nextZero(b)
	if end >= 0 && end+1 < len(b) && b[end+1] == ended {
		return b[:end:end], b[end+2:], nil
	}
	dst = dst[:0]
	for {
		if end < 0 || end+1 >= len(b) {
			return nil, nil, ErrBad
		}
		if end > 0 {
			dst = append(dst, b[:end]...)
		}
		mark := b[end+1]
		b = b[end+2:]
		switch mark {
		case ended:
			return dst, b, nil
		case escaped:
			dst = append(dst, zero)
		default:
			return nil, nil, ErrBad
		}
		end = nextZero(b)
	}
}
