// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/keyorder"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state/internal/keyenc"
)

// ErrUnordered is wrapped by the error of a scan whose bounds mean nothing in the encoding of its keys, such as JSON.
var ErrUnordered = keyorder.ErrUnordered

// orderOf returns a function that examines keys at its first call.
func orderOf[K any](keys serde.Serde[K]) func() keyorder.Encoding {
	var encode func(any) ([]byte, error)
	if serde.LinkOf(keys) == nil {
		encode = func(key any) ([]byte, error) { return keys.Append(nil, key.(K)) }
	}
	return lazyOrder(keys.Name, reflect.TypeFor[K](), keys.Suffix, encode)
}

func lazyOrder(name string, t reflect.Type, suffix int, encode func(any) ([]byte, error)) func() keyorder.Encoding {
	return sync.OnceValue(func() keyorder.Encoding { return keyorder.Of(name, t, suffix, encode) })
}

// KeyOrder returns the order of the keys, for the packages of this module.
func (s *KeyValueStore[K, V]) KeyOrder() keyorder.Encoding { return s.order() }

// KeyOrder returns the order of the keys, for the packages of this module.
func (s *WindowStore[K, V]) KeyOrder() keyorder.Encoding { return s.keys.order().Timed() }

// KeyOrder returns the order of the keys, for the packages of this module.
func (s *SessionStore[K, V]) KeyOrder() keyorder.Encoding { return s.keys.order().Timed() }

// encodeBounds encodes the first and the last key of a scan; nil leaves an end open.
func encodeBounds[K any](keys serde.Serde[K], from, to opt.V[K]) (first, last []byte, err error) {
	if from.OK {
		if first, err = encodeBound(keys, from.Value); err != nil {
			return nil, nil, err
		}
	}
	if to.OK {
		last, err = encodeBound(keys, to.Value)
	}
	return first, last, err
}

// keySpan returns the span of the keys from first to last in a key-value store. suffix is that of [Span].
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

// direction returns how a scan in order o reads one of the span's ranges.
func (sp *span) direction(r keyRange, o Order) Order {
	switch {
	case !sp.keys.Reverses(r.lower):
		return o
	case o == Forward:
		return Backward
	}
	return Forward
}

// escapedKeys are the keys of a scan of windows or sessions, as they stand in the keys of rows.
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

// escaped returns an encoded key as it stands in the key of a row; nil stays nil.
func escaped(key []byte) []byte {
	if key == nil {
		return nil
	}
	return keyenc.Escape(append(make([]byte, 0, 2*len(key)+2), key...), 0)
}

// escapedBounds returns the keys from one to another. Without bounds they are in the order of the base.
func (e *rowKeys[K, V]) escapedBounds(from, to opt.V[K]) (escapedKeys, error) {
	first, last, err := encodeBounds(e.Serde, from, to)
	o := keyorder.Bytes
	if err == nil && (from.OK || to.OK) && !oneKey(first, last) {
		o, err = e.order().Timed().Between(first, last)
	}
	return escapeKeys(o, first, last), err
}

// all reports whether there are no bounds.
func (e escapedKeys) all() bool { return e.n == 1 && e.parts[0].First == nil && e.parts[0].Last == nil }

// has reports whether b begins with one of the keys.
func (e escapedKeys) has(b []byte) bool {
	for _, p := range e.parts[:e.n] {
		if bytes.Compare(b, p.First) >= 0 && (p.Last == nil || bytes.Compare(b, p.Last) < 0 || bytes.HasPrefix(b, p.Last)) {
			return true
		}
	}
	return false
}
