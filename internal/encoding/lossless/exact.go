// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"encoding/binary"
	"reflect"
	"time"
)

// instant records or restores a time that an Avro schema may truncate to its unit, or write as a local time without a
// zone.
func (w *walk) instant(t *time.Time, path uint64) {
	format := w.plan.format
	if !format.isAvro() {
		return
	}
	at := byName(path, "#exact")
	if w.restoring {
		if text, ok := w.exact(at, 12); ok {
			*t = time.Unix(int64(binary.BigEndian.Uint64(text)), int64(binary.BigEndian.Uint32(text[8:]))).UTC()
		}
	} else if format.Precision == 0 || t.Location() != time.UTC || !t.Truncate(format.Precision).Equal(*t) {
		w.note(at, binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(w.texts, uint64(t.Unix())), uint32(t.Nanosecond())), false)
		w.needed = true
	}
}

// duration records or restores a duration that an Avro schema may truncate to milliseconds.
func (w *walk) duration(v reflect.Value, path uint64) {
	at := byName(path, "#exact")
	if w.restoring {
		if text, ok := w.exact(at, 8); ok {
			v.SetInt(int64(binary.BigEndian.Uint64(text)))
		}
	} else if time.Duration(v.Int())%time.Millisecond != 0 {
		w.note(at, binary.BigEndian.AppendUint64(w.texts, uint64(v.Int())), false)
		w.needed = true
	}
}

// exact returns the text of the note at path, if the text has the given size. A note of another size was written when
// the field had another type, and is ignored.
func (w *walk) exact(path uint64, size int) (text []byte, ok bool) {
	text, ok = w.find(path)
	return text, ok && len(text) == size
}
