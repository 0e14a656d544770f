// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"errors"
)

// A row is one record of CSV, as RFC 4180 has it, with any line end. Spaces around a cell do not count, and a quote in
// a cell that does not begin with one is a character like any other.
type row struct {
	cells    []cell
	size     int   // bytes, without the line end
	lineEnds int64 // inside of quotes
	err      error
}

type cell struct {
	text   []byte // a part of the row; if quoted, a quote in it is doubled
	quoted bool
}

var (
	errOpenQuote  = errors.New("a quote is not closed")
	errAfterQuote = errors.New(`text follows a closing quote: a quote inside of quotes must be doubled ("")`)
)

// split reads the row that data begins with. If it is cut short, its size is len(data).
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

// quoted returns data up to its first single quote.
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

// width returns the number of cells up to the last that has text.
func (r *row) width() int {
	n := len(r.cells)
	for n > 0 && blank(r.cells[n-1].text) {
		n--
	}
	return n
}

// blank reports whether the row has nothing. A quoted empty cell alone is a value: that of a table with one column.
func (r *row) blank() bool {
	return r.err == nil && r.width() == 0 && !(len(r.cells) == 1 && r.cells[0].quoted)
}

// appendText appends the cell as it was meant.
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
