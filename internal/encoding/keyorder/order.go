// SPDX-License-Identifier: Apache-2.0

// Package keyorder relates the order of keys to the order of their encodings, in which stores keep them. Encodings are
// those of topics, so a scan in key order may have to read two parts of a store, or be impossible.
package keyorder

import "bytes"

// An Order compares encoded keys as their keys compare. Instances send each other its number.
type Order uint8

// The orders.
const (
	Bytes  Order = iota // that of the encodings
	Signed              // two's complement: keys with the first bit set come first
	Float               // IEEE 754: keys with the first bit set come first, and in reverse
)

func negative(key []byte) bool { return len(key) > 0 && key[0] >= 0x80 }

// Compare is [bytes.Compare] in this order.
func (o Order) Compare(a, b []byte) int {
	if o != Bytes && negative(a) != negative(b) || o.Reverses(a) {
		return bytes.Compare(b, a)
	}
	return bytes.Compare(a, b)
}

// Reverses reports whether the keys of the [Part] that begins at first are in the reverse order of their bytes.
func (o Order) Reverses(first []byte) bool { return o == Float && negative(first) }

// A Part is the encodings from First to Last in the order of bytes, both included. Nil leaves an end open.
type Part struct{ First, Last []byte }

// The ends of the two halves. Numbers and times are shorter than lastPositive, also with windows behind them.
var (
	firstNegative = []byte{0x80}
	lastPositive  = append([]byte{0x7f}, bytes.Repeat([]byte{0xff}, 63)...)
)

// AppendParts appends the parts that hold the keys from first to last, in key order: at most two. Nil leaves an end
// open. The caller must not change their bytes.
func (o Order) AppendParts(parts []Part, first, last []byte) []Part {
	if o == Bytes {
		return append(parts, Part{first, last})
	}
	if first == nil || negative(first) {
		p := Part{First: first}
		if negative(last) {
			p.Last = last
		}
		if o == Float {
			p = Part{p.Last, p.First}
		}
		if p.First == nil {
			p.First = firstNegative
		}
		parts, first = append(parts, p), nil
	}
	switch {
	case last == nil:
		return append(parts, Part{first, lastPositive})
	case !negative(last):
		return append(parts, Part{first, last})
	}
	return parts
}
