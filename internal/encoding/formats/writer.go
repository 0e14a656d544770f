// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"
)

// AppendLine appends a value unchanged, and a newline. A null is written as the word null, as in Kafka Connect.
func AppendLine(dst, value []byte) []byte {
	if value == nil {
		dst = append(dst, "null"...)
	}
	return append(append(dst, value...), '\n')
}

// AppendJSON appends a value as single-line JSON. Text that is not JSON becomes a string. On error it returns dst
// unchanged.
func AppendJSON(dst, value []byte) ([]byte, error) {
	if value == nil {
		return append(dst, "null"...), nil
	}
	out, err := jsontext.AppendFormat(dst, value, jsontext.PreserveRawStrings(true), jsontext.AllowDuplicateNames(true))
	if err != nil {
		out, err = jsontext.AppendQuote(dst, value)
	}
	if err != nil {
		return dst, errors.New("it is neither JSON nor text in UTF-8: set the converter of its format")
	}
	return out, nil
}

// A CSVWriter turns JSON objects into CSV rows. A nested object or array is written as JSON in its cell.
type CSVWriter struct {
	Separator byte
	Formulas  bool // do not escape text that a spreadsheet would run as a formula
	Choose    bool // omit fields that have no column, instead of failing

	columns []string
	index   map[string]int
	values  []jsontext.Value
	members Members
	text    []byte
}

// Columns returns the columns so far.
func (w *CSVWriter) Columns() []string { return w.columns }

// AddColumn adds a column, unless it already exists.
func (w *CSVWriter) AddColumn(name string) {
	if _, ok := w.index[name]; ok {
		return
	}
	if w.index == nil {
		w.index = map[string]int{}
	}
	w.index[name], w.columns, w.values = len(w.columns), append(w.columns, name), append(w.values, nil)
}

// AddFields adds a column for each field of a value, if it is an object.
func (w *CSVWriter) AddFields(value []byte) {
	_ = w.members.Each(value, func(name []byte, _ jsontext.Value) error { // AppendRow reports non-objects
		if _, ok := w.index[string(name)]; !ok {
			w.AddColumn(string(name))
		}
		return nil
	})
}

// AddHeader adds the columns of a file's header, given the start of the file. If w.Separator is 0, AddHeader sets it to
// the file's separator.
func (w *CSVWriter) AddHeader(head []byte) error {
	s := sample{data: bytes.TrimPrefix(head, []byte(utf8Mark)), final: true, separator: w.Separator}
	if s.separator == 0 {
		s.separator = s.bestSeparator()
	}
	w.Separator = s.separator
	for header := range s.rows() {
		for i, c := range header.cells {
			name := c.appendText(nil)
			if !w.Formulas {
				name = Unescaped(name)
			}
			if w.AddColumn(string(name)); len(w.columns) <= i {
				return fmt.Errorf("its header has the column %q twice", name)
			}
		}
		return header.err
	}
	return nil
}

// AppendHeader appends the row of column names.
func (w *CSVWriter) AppendHeader(dst []byte) []byte {
	for _, name := range w.columns {
		dst = append(w.appendText(dst, []byte(name)), w.Separator)
	}
	return endRow(dst)
}

// AppendRow appends an object as a row. On error it returns dst unchanged.
func (w *CSVWriter) AppendRow(dst, object []byte) ([]byte, error) {
	clear(w.values)
	err := w.members.Each(object, func(name []byte, value jsontext.Value) error {
		if i, ok := w.index[string(name)]; ok {
			w.values[i] = value
		} else if !w.Choose {
			return fmt.Errorf("the header has no column for its field %q: write to a new file, or choose with csv.columns", name)
		}
		return nil
	})
	if err == nil && len(w.columns) == 0 {
		err = errors.New("it has no fields")
	}
	if err != nil {
		return dst, err
	}
	for _, value := range w.values {
		switch kind := value.Kind(); {
		case len(value) == 0 || kind == 'n':
			if len(w.columns) == 1 {
				dst = append(dst, `""`...) // a blank line would not count as a row
			}
		case kind == '"':
			w.text, _ = jsontext.AppendUnquote(w.text[:0], value) // the decoder has checked it
			dst = w.appendText(dst, w.text)
		case kind == '{' || kind == '[' || bytes.IndexByte(value, w.Separator) >= 0:
			dst = appendQuoted(dst, "", value)
		default:
			dst = append(dst, value...)
		}
		dst = append(dst, w.Separator)
	}
	return endRow(dst), nil
}

func endRow(dst []byte) []byte {
	dst[len(dst)-1] = '\n'
	return dst
}

// appendText appends a text cell. It quotes any text that a CSV reader might split or trim, even if the reader guesses
// the wrong separator.
func (w *CSVWriter) appendText(dst, text []byte) []byte {
	switch {
	case !w.Formulas && formula(text):
		return appendQuoted(dst, "'", text)
	case len(text) == 0 || text[0] == ' ' || text[len(text)-1] == ' ' || text[len(text)-1] == endOfDOSFile,
		bytes.ContainsAny(text, "\",;|\t\r\n"), bytes.IndexByte(text, w.Separator) >= 0:
		return appendQuoted(dst, "", text)
	}
	return append(dst, text...)
}

// formula reports whether a spreadsheet would run text as a formula. A sign followed only by digits, as in -1.5 or
// +4930123, is harmless.
func formula(text []byte) bool {
	if text = bytes.TrimLeft(text, " "); len(text) == 0 {
		return false
	}
	signed := text[0] == '+' || text[0] == '-'
	return strings.IndexByte("=@\t\r", text[0]) >= 0 || signed && len(bytes.TrimLeft(text[1:], "0123456789., ")) > 0
}

// Unescaped removes the apostrophe that a [CSVWriter] puts before text that looks like a formula.
func Unescaped(text []byte) []byte {
	if len(text) > 1 && text[0] == '\'' && formula(text[1:]) {
		return text[1:]
	}
	return text
}

func appendQuoted(dst []byte, prefix string, text []byte) []byte {
	dst = append(append(dst, '"'), prefix...)
	for _, c := range text {
		if dst = append(dst, c); c == '"' {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
