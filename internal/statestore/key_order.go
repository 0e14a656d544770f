// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// ErrUnordered is wrapped by the error of a scan with bounds, if the key encoding does not preserve order, as with
// JSON.
var ErrUnordered = keyorder.ErrUnordered

// keySpan returns the key ranges to scan for the keys from first to last in a key-value store. For suffix, see
// [Span.Suffix].
func keySpan(o keyorder.Order, suffix int, first, last []byte) span {
	sp := span{keys: o}
	if suffix > 0 && (first != nil || last != nil) {
		w := keyorder.Windows{Order: o, Suffix: suffix, First: first, Last: last}
		sp.accept = w.Has
		first, last = w.Cover()
	}
	for _, p := range o.AppendParts(make([]keyorder.Part, 0, 2), first, last) {
		if p.Last != nil {
			p.Last = append(slices.Clip(p.Last), 0) // the first key after it
		}
		sp.add(p.First, p.Last)
	}
	return sp
}

// direction returns the direction in which a scan in order o reads the bytes of one range. Negative floats are stored
// in reverse.
func (sp *span) direction(r keyRange, o Order) Order {
	switch {
	case !sp.keys.Reverses(r.lower):
		return o
	case o == Forward:
		return Backward
	}
	return Forward
}

// escapedKeys are the key bounds of a scan of windows or sessions, escaped as in the stored keys of rows.
type escapedKeys struct {
	parts [2]keyorder.Part
	n     int
}

func escapeKeys(o keyorder.Order, first, last []byte) (e escapedKeys) {
	e.n = len(o.AppendParts(e.parts[:0], first, last))
	for i, p := range e.parts[:e.n] {
		e.parts[i] = keyorder.Part{First: escaped(p.First), Last: escaped(p.Last)}
	}
	return e
}

// escaped returns an encoded key, escaped as in the stored key of a row. It returns nil for nil.
func escaped(key []byte) []byte {
	if key == nil {
		return nil
	}
	return keyenc.AppendEscaped(make([]byte, 0, 2*len(key)+2), key)
}

// escapedBounds returns the escaped form of the bounds. Without bounds, the keys are scanned in the order of the
// backing store.
func (s *timedCore) escapedBounds(b bounds) (escapedKeys, error) {
	o, err := keyorder.Bytes, b.err
	if err == nil && (b.first != nil || b.last != nil) && !oneKey(b.first, b.last) {
		o, err = s.KeyOrder().Between(b.first, b.last)
	}
	return escapeKeys(o, b.first, b.last), err
}

// KeyOrder returns the order of the keys.
func (s *timedCore) KeyOrder() keyorder.Encoding { return s.keyOrder().Timed() }

// all reports whether there are no bounds.
func (e escapedKeys) all() bool { return e.n == 1 && e.parts[0].First == nil && e.parts[0].Last == nil }

// has reports whether b begins with an escaped key that is within the bounds.
func (e escapedKeys) has(b []byte) bool {
	for _, p := range e.parts[:e.n] {
		if bytes.Compare(b, p.First) >= 0 && (p.Last == nil || bytes.Compare(b, p.Last) < 0 || bytes.HasPrefix(b, p.Last)) {
			return true
		}
	}
	return false
}
