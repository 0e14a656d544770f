// SPDX-License-Identifier: Apache-2.0

// Package keyorder relates the natural order of keys to the byte order of their encodings, by which stores sort them.
// Stores use the same encodings as topics, and these do not always preserve order. So a scan in key order may have to
// read two byte ranges of a store, or may be impossible.
package keyorder

import "bytes"

// An Order compares encoded keys in the order of the decoded keys. Its numeric value is sent between instances.
type Order uint8

// The orders.
const (
	Bytes  Order = iota // the byte order of the encodings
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

// Reverses reports whether the keys of the [Part] that begins at first are in reverse byte order.
func (o Order) Reverses(first []byte) bool { return o == Float && negative(first) }

// A Part is a range of encodings in byte order, from First to Last inclusive. A nil bound is open.
type Part struct{ First, Last []byte }

// The encodings of negative keys begin at firstNegative, and those of all other keys end at lastPositive. That bound is
// long enough to sort after any number or time, even with a window appended.
var (
	firstNegative = []byte{0x80}
	lastPositive  = append([]byte{0x7f}, bytes.Repeat([]byte{0xff}, 63)...)
)

// AppendParts appends the one or two byte ranges that hold the keys from first to last, in key order. A nil bound is
// open. The caller must not modify the bytes of the parts.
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
