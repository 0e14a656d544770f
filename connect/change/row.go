// SPDX-License-Identifier: Apache-2.0

package change

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"strconv"
)

// A Row holds the values of a row as JSON. Each method except Reset and Value appends the value of the table's next
// column, and does not retain its argument. A reused Row does not allocate.
type Row struct {
	text []byte
	ends []int
}

// Reset empties the row.
func (r *Row) Reset() { r.text, r.ends = r.text[:0], r.ends[:0] }

// Absent adds a column whose value is unknown. Events omit it.
func (r *Row) Absent() { r.end(r.text) }

// Null adds NULL.
func (r *Row) Null() { r.end(append(r.text, "null"...)) }

// Bool adds true or false.
func (r *Row) Bool(v bool) { r.end(strconv.AppendBool(r.text, v)) }

// Int adds a number.
func (r *Row) Int(v int64) { r.end(strconv.AppendInt(r.text, v, 10)) }

// Raw adds a value that is valid JSON already.
func (r *Row) Raw(value []byte) { r.end(append(r.text, value...)) }

// Number adds text as a number. If text is not a valid JSON number, such as NaN, it is added as a string.
func (r *Row) Number(text []byte) {
	if isNumber(text) {
		r.Raw(text)
	} else {
		r.Text(text)
	}
}

// Text adds a string. Bytes that are not UTF-8 become U+FFFD.
func (r *Row) Text(text []byte) { r.end(appendQuote(r.text, text)) }

// Bytes adds a string in base64.
func (r *Row) Bytes(data []byte) {
	r.end(append(base64.StdEncoding.AppendEncode(append(r.text, '"'), data), '"'))
}

// Value returns the JSON of column i, which is valid until Reset. It is empty if the column is absent.
func (r *Row) Value(i int) []byte {
	if i == 0 {
		return r.text[:r.ends[0]]
	}
	return r.text[r.ends[i-1]:r.ends[i]]
}

func (r *Row) end(text []byte) { r.text, r.ends = text, append(r.ends, len(text)) }

func appendQuote[T string | []byte](dst []byte, text T) []byte {
	dst, _ = jsontext.AppendQuote(dst, text) // the only error reports that invalid UTF-8 was replaced
	return dst
}

// isNumber reports whether text follows the grammar of numbers in RFC 8259.
func isNumber(text []byte) bool {
	at := 0
	skip := func(a, b byte) bool {
		if at == len(text) || text[at] != a && text[at] != b {
			return false
		}
		at++
		return true
	}
	digits := func() bool {
		from := at
		for at < len(text) && text[at]-'0' <= 9 {
			at++
		}
		return at > from
	}
	skip('-', '-')
	if !skip('0', '0') && !digits() || skip('.', '.') && !digits() {
		return false
	}
	if skip('e', 'E') {
		skip('+', '-')
		return digits() && at == len(text)
	}
	return at == len(text)
}
