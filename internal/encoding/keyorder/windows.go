// SPDX-License-Identifier: Apache-2.0

package keyorder

import "bytes"

// Windows is a range of windowed keys, which compare by key and then by window. Their bytes do not: the Suffix bytes of the window
// follow the key without a separator, so they are compared with the rest of a longer key.
type Windows struct {
	Order       Order
	Suffix      int
	First, Last []byte // both included; nil leaves an end open
}

// Has reports whether an encoded key is in the range.
func (w Windows) Has(key []byte) bool {
	return (w.First == nil || w.compare(key, w.First) >= 0) && (w.Last == nil || w.compare(key, w.Last) <= 0)
}

func (w Windows) compare(a, b []byte) int {
	ofA, ofB := stem(a, w.Suffix), stem(b, w.Suffix)
	if d := w.Order.Compare(ofA, ofB); d != 0 {
		return d
	}
	return Signed.Compare(a[len(ofA):], b[len(ofB):]) // a bound may have a negative time
}

// Cover returns bounds for [Order.AppendParts] between which all keys of the range lie, among others.
func (w Windows) Cover() (first, last []byte) {
	from, to := stem(w.First, w.Suffix), stem(w.Last, w.Suffix)
	if w.First != nil && w.Last != nil && bytes.Equal(from, to) && !negative(w.First[len(from):]) {
		return w.First, w.Last
	}
	if w.Order == Bytes {
		// The time of a row begins with a zero byte. So the rows of a key may lie behind those of one that continues it with a zero.
		for i, b := range to {
			if b == 0 && bytes.Compare(to[:i], from) >= 0 {
				return from, append(to[:i:i], 1)
			}
		}
	}
	return from, w.Last
}

// stem returns a key without its window.
func stem(key []byte, suffix int) []byte { return key[:max(len(key)-suffix, 0)] }
