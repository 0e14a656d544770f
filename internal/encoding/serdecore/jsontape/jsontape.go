// SPDX-License-Identifier: Apache-2.0

// Package jsontape indexes the positions of the values in a JSON text, so that they can be visited in any order without
// allocating. It checks no syntax: the text must be one that a library has just written or accepted.
package jsontape

import (
	"encoding/json/jsontext"
	"strings"
	"sync"
)

// A Tape lists the values of a JSON text in the order in which they start. A value is identified by its index, and 0 is
// the top-level value. The children of i are i+1, Next(i+1) and so on, up to but excluding Next(i). The children of an
// object alternate between names and values.
type Tape struct {
	text   string
	values []value
}

type value struct {
	from, to int // byte offsets in the text
	next     int // index of the first value after this one and its descendants
	parts    int
	escaped  bool // a string with a backslash
}

// maxKept is the maximum capacity, in values, of a tape that is kept for reuse.
const maxKept = 16 << 10

var tapes = sync.Pool{New: func() any { return new(Tape) }}

// Of returns the tape of valid JSON.
func Of(text []byte) *Tape {
	t := tapes.Get().(*Tape)
	t.text = string(text)
	t.scan()
	return t
}

// Free returns t to the pool. The caller must not use it afterwards.
func (t *Tape) Free() {
	if t.text = ""; cap(t.values) <= maxKept {
		tapes.Put(t)
	}
}

// between is true for the bytes that lie between values: whitespace, separators and closing brackets.
var between = [256]bool{' ': true, '\t': true, '\n': true, '\r': true, ',': true, ':': true, ']': true, '}': true}

func (t *Tape) scan() {
	text, values := t.text, t.values[:0]
	open := -1 // index of the innermost unclosed container; until it closes, its field next points to its parent
	for at := 0; at < len(text); {
		c := text[at]
		v := value{from: at, next: len(values) + 1}
		if at++; between[c] {
			if c == ']' || c == '}' {
				closed := &values[open]
				open, closed.to, closed.next = closed.next, at, len(values)
			}
			continue
		}
		if open >= 0 {
			values[open].parts++
		}
		switch c {
		case '[', '{':
			v.next, open = open, len(values)
		case '"':
			at, v.escaped = endOfString(text, at)
		default:
			for at < len(text) && !between[text[at]] {
				at++
			}
		}
		v.to = at
		values = append(values, v)
	}
	t.values = values
}

// endOfString returns the offset after a string's closing quote.
func endOfString(text string, at int) (end int, escaped bool) {
	for ; text[at] != '"'; at++ {
		if text[at] == '\\' {
			at, escaped = at+1, true
		}
	}
	return at + 1, escaped
}

// Kind returns the kind of a value.
func (t *Tape) Kind(i int) jsontext.Kind {
	if c := t.text[t.values[i].from]; c > '9' || c == '"' {
		return jsontext.Kind(c)
	}
	return jsontext.KindNumber
}

// Next returns the index of the first value after i and its descendants.
func (t *Tape) Next(i int) int { return t.values[i].next }

// Len returns the number of an array's elements or of an object's members.
func (t *Tape) Len(i int) int {
	if t.Kind(i) == jsontext.KindBeginObject {
		return t.values[i].parts / 2
	}
	return t.values[i].parts
}

// Text returns the raw JSON of a value, as a substring of the text.
func (t *Tape) Text(i int) string { return t.text[t.values[i].from:t.values[i].to] }

// String returns the unquoted content of a string. It may be a substring of the text.
func (t *Tape) String(i int) string {
	v := &t.values[i]
	if !v.escaped {
		return t.text[v.from+1 : v.to-1]
	}
	content, _ := jsontext.AppendUnquote(make([]byte, 0, v.to-v.from), t.Text(i)) // the text is valid
	return string(content)
}

// ownString is like String, but the result shares no memory with the text.
func (t *Tape) ownString(i int) string {
	if t.values[i].escaped {
		return t.String(i)
	}
	return strings.Clone(t.String(i))
}
