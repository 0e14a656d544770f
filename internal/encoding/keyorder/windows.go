// SPDX-License-Identifier: Apache-2.0

package keyorder

import "bytes"

// Windows is a range of windowed keys, ordered by key and then by window. A windowed key ends with Suffix bytes that
// encode the window. No separator precedes them, so byte order differs from this order: it compares the window of a
// short key with the tail of a longer key.
type Windows struct {
	Order       Order
	Suffix      int
	First, Last []byte // inclusive; a nil bound is open
}

// Has reports whether an encoded key is in the range.
func (w Windows) Has(key []byte) bool {
	return (w.First == nil || w.compare(key, w.First) >= 0) && (w.Last == nil || w.compare(key, w.Last) <= 0)
}

func (w Windows) compare(a, b []byte) int {
	ofA, ofB := withoutWindow(a, w.Suffix), withoutWindow(b, w.Suffix)
	if d := w.Order.Compare(ofA, ofB); d != 0 {
		return d
	}
	return Signed.Compare(a[len(ofA):], b[len(ofB):]) // a bound may have a negative time
}

// Cover returns bounds for [Order.AppendParts] that enclose all keys of the range, and possibly others.
func (w Windows) Cover() (first, last []byte) {
	from, to := withoutWindow(w.First, w.Suffix), withoutWindow(w.Last, w.Suffix)
	if w.First != nil && w.Last != nil && bytes.Equal(from, to) && !negative(w.First[len(from):]) {
		return w.First, w.Last
	}
	if w.Order == Bytes {
		// An encoded time begins with a zero byte. So the rows of a key k may sort after the rows of a key that begins
		// with k and a zero.
		for i, b := range to {
			if b == 0 && bytes.Compare(to[:i], from) >= 0 {
				return from, append(to[:i:i], 1)
			}
		}
	}
	return from, w.Last
}

// withoutWindow returns a key without its window.
func withoutWindow(key []byte, suffix int) []byte { return key[:max(len(key)-suffix, 0)] }
