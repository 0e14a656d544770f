// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"errors"
)

// A row is one CSV record as in RFC 4180, with any line ending. Spaces around a cell are ignored. A quote is an
// ordinary character in a cell that does not begin with one.
type row struct {
	cells    []cell
	size     int   // bytes, without the line end
	lineEnds int64 // line endings inside quotes
	err      error
}

type cell struct {
	text   []byte // aliases the parsed data; in a quoted cell, embedded quotes are still doubled
	quoted bool
}

var (
	errOpenQuote  = errors.New("a quote is not closed")
	errAfterQuote = errors.New(`text follows a closing quote: a quote inside of quotes must be doubled ("")`)
)

// split parses the row at the start of data. If the row is incomplete, its size is len(data).
func (r *row) split(data []byte, separator byte) {
	*r = row{cells: r.cells[:0]}
	for i := 0; ; i++ {
		for i < len(data) && data[i] == ' ' && separator != ' ' {
			i++
		}
		var c cell
		if c.quoted = i < len(data) && data[i] == '"'; c.quoted {
			c.text = r.quoted(data[i+1:])
			i = min(i+len(c.text)+2, len(data))
		}
		from := i
		for i < len(data) && data[i] != separator && data[i] != '\n' && data[i] != '\r' {
			i++
		}
		to := i
		for to > from && (data[to-1] == ' ' || data[to-1] == endOfDOSFile) {
			to--
		}
		if !c.quoted {
			c.text = data[from:to]
		} else if to > from {
			r.err = errAfterQuote
		}
		if r.cells = append(r.cells, c); i == len(data) || data[i] != separator {
			r.size = i
			return
		}
	}
}

// quoted returns data up to its first quote that is not doubled.
func (r *row) quoted(data []byte) []byte {
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"' && i+1 < len(data) && data[i+1] == '"':
			i++
		case c == '"':
			return data[:i]
		case c == '\r' || c == '\n' && (i == 0 || data[i-1] != '\r'):
			r.lineEnds++
		}
	}
	r.err = errOpenQuote
	return data
}

// width returns the number of cells, not counting trailing blank ones.
func (r *row) width() int {
	n := len(r.cells)
	for n > 0 && blank(r.cells[n-1].text) {
		n--
	}
	return n
}

// blank reports whether the row is empty. A single quoted empty cell is not blank: it is a value in a one-column table.
func (r *row) blank() bool {
	return r.err == nil && r.width() == 0 && !(len(r.cells) == 1 && r.cells[0].quoted)
}

// appendText appends the cell's text, with doubled quotes unescaped.
func (c cell) appendText(dst []byte) []byte {
	text := c.text
	for c.quoted {
		i := bytes.Index(text, []byte(`""`))
		if i < 0 {
			break
		}
		dst, text = append(dst, text[:i+1]...), text[i+2:]
	}
	return append(dst, text...)
}
