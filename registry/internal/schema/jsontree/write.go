// SPDX-License-Identifier: Apache-2.0

package jsontree

import (
	"fmt"
	"strings"
)

// A Writer writes JSON without white space, with the escapes that Java's clients use.
type Writer struct {
	strings.Builder
	Sort   bool                        // sort the members of objects by name
	Number func(literal string) string // reformats numbers, if it is not nil
}

// String returns v as JSON.
func (v *Value) String() string {
	var w Writer
	w.Value(v)
	return w.String()
}

// Value writes a value.
func (w *Writer) Value(v *Value) {
	switch {
	case v.Kind == Object:
		members := v.items
		if w.Sort {
			members = v.Sorted()
		}
		w.WriteByte('{')
		for _, m := range members {
			w.Member(m)
		}
		w.WriteByte('}')
	case v.Kind == Array:
		List(w, v.items, w.Value)
	case v.Kind == String:
		w.Quote(v.Text)
	case v.Kind == Number && w.Number != nil:
		w.WriteString(w.Number(v.Text))
	default:
		w.WriteString(v.Text)
	}
}

// Member writes a value with its name.
func (w *Writer) Member(v *Value) {
	w.Key(v.Key)
	w.Value(v)
}

// Key writes the name of the next member of the current object, preceded by a comma if needed.
func (w *Writer) Key(name string) {
	if !strings.HasSuffix(w.String(), "{") {
		w.WriteByte(',')
	}
	w.Quote(name)
	w.WriteByte(':')
}

// List writes an array, and calls the function write for each element.
func List[T any](w *Writer, elements []T, write func(T)) {
	w.WriteByte('[')
	for i, e := range elements {
		if i > 0 {
			w.WriteByte(',')
		}
		write(e)
	}
	w.WriteByte(']')
}

// Quote writes a string.
func (w *Writer) Quote(s string) {
	w.WriteByte('"')
	for _, c := range []byte(s) {
		if i := strings.IndexByte("\"\\\b\f\n\r\t", c); i >= 0 {
			w.WriteByte('\\')
			w.WriteByte(`"\bfnrt`[i])
		} else if c < ' ' {
			fmt.Fprintf(&w.Builder, `\u%04X`, c)
		} else {
			w.WriteByte(c)
		}
	}
	w.WriteByte('"')
}
