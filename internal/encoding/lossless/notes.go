// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"sync"
)

// The notes of a value begin with prefix, whose second byte is the format version. No MessagePack or JSON value begins
// with these bytes, nor does a value that serde.Upgrade has marked.
const prefix = "\xc1\x01"

var (
	errDamaged = errors.New("the notes before the value are damaged")
	errTwice   = errors.New("two keys of a map would become one, such as one instant in two zones")
)

// A note holds the information that the encoding loses at one place in a value.
type note struct {
	path   uint64 // identifies the place
	text   []byte
	isZone bool
}

// walks pools finished walks for reuse.
var walks = sync.Pool{New: func() any { return new(walk) }}

// maxPooledNotes is the number of notes above which a walk is not returned to the pool.
const maxPooledNotes = 4096

func (p *Plan) newWalk(restoring bool) *walk {
	w := walks.Get().(*walk)
	*w = walk{plan: p, restoring: restoring, notes: w.notes[:0], texts: w.texts[:0]}
	return w
}

func (w *walk) free() {
	if len(w.notes) <= maxPooledNotes {
		clear(w.notes)
		w.zone = nil
		walks.Put(w)
	}
}

// Append appends the notes for the value that v points to. It appends nothing if the encoding alone preserves the
// value.
func (p *Plan) Append(dst []byte, v any) ([]byte, error) {
	w := p.newWalk(false)
	defer w.free()
	if w.value(p.root, reflect.ValueOf(v).Elem(), rootPath); w.err != nil || !w.needed {
		return dst, w.err
	}
	slices.SortFunc(w.notes, func(a, b note) int { return cmp.Compare(a.path, b.path) })
	for i, n := range w.notes {
		if i > 0 && n.path == w.notes[i-1].path {
			return dst, errTwice
		}
		if n.isZone && w.zone == nil {
			w.zone = n.text
		}
	}
	w.notes = slices.DeleteFunc(w.notes, func(n note) bool { return n.isZone && bytes.Equal(n.text, w.zone) })
	dst = binary.AppendUvarint(appendText(append(dst, prefix...), w.zone), uint64(len(w.notes)))
	for _, n := range w.notes {
		dst = appendText(binary.BigEndian.AppendUint64(dst, n.path), n.text)
	}
	return dst, nil
}

// Cut splits src into its notes, which are nil if it has none, and the encoded value.
func Cut(src []byte) (notes, value []byte, err error) {
	if len(src) < len(prefix) || string(src[:len(prefix)]) != prefix {
		return nil, src, nil
	}
	_, value, err = parse(src, func(note) {})
	return src[:len(src)-len(value)], value, err
}

// Restore applies the notes that [Cut] has returned to the decoded value that v points to.
func (p *Plan) Restore(notes []byte, v any) error {
	w := p.newWalk(true)
	defer w.free()
	if w.zone, _, w.err = parse(notes, func(n note) { w.notes = append(w.notes, n) }); w.err == nil {
		w.value(p.root, reflect.ValueOf(v).Elem(), rootPath)
	}
	return w.err
}

// parse reads the notes at the start of src. The result zone is the time zone of all times that have no note of their
// own.
func parse(src []byte, each func(note)) (zone, rest []byte, err error) {
	zone, rest, ok := cutText(src[len(prefix):])
	count, size := binary.Uvarint(rest)
	if !ok || size <= 0 {
		return nil, nil, errDamaged
	}
	for rest = rest[size:]; count > 0; count-- {
		if len(rest) < 8 {
			return nil, nil, errDamaged
		}
		n := note{path: binary.BigEndian.Uint64(rest)}
		if n.text, rest, ok = cutText(rest[8:]); !ok {
			return nil, nil, errDamaged
		}
		each(n)
	}
	return zone, rest, nil
}

func appendText(dst, text []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func cutText(src []byte) (text, rest []byte, ok bool) {
	n, size := binary.Uvarint(src)
	if size <= 0 || n > uint64(len(src)-size) {
		return nil, nil, false
	}
	return src[size : size+int(n)], src[size+int(n):], true
}

// note adds a note. The caller appends the note's text to w.texts, and passes the resulting slice.
func (w *walk) note(path uint64, all []byte, isZone bool) {
	w.notes, w.texts = append(w.notes, note{path, all[len(w.texts):], isZone}), all
}

// find returns the text of the note at path.
func (w *walk) find(path uint64) (text []byte, ok bool) {
	i, ok := slices.BinarySearchFunc(w.notes, path, func(n note, path uint64) int { return cmp.Compare(n.path, path) })
	if !ok {
		return nil, false
	}
	return w.notes[i].text, true
}
