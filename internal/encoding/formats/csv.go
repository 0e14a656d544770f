// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect/fileopt"
)

// A Table describes the rows of a CSV file, as inferred from the start of the file.
type Table struct {
	Separator string   `json:"separator"`
	Columns   []string `json:"columns"`
	Kinds     string   `json:"types"` // the columns' types, one character each; see kind
	// Version says how Kinds was inferred. In version 1, a quoted cell counts as text. In version 0, which older
	// positions have, a quoted cell may be a number.
	Version int `json:"version,omitempty"`
}

// A rows value turns the rows of one CSV file into JSON objects.
type rows struct {
	row       row
	separator byte
	columns   []string
	names     [][]byte // column names, JSON-quoted and followed by a colon
	kinds     []byte
	spelling  spelling
	short     bool   // rows may lack cells
	repeats   string // the option csv.header.repeats
	version   int    // Table.Version
	scratch   []byte
}

// Remember makes later files with the same header use the column types stored in p.
func (r *Reader) Remember(p Position) { r.remember(p.Table) }

func (r *Reader) remember(t Table) {
	if len(t.Columns) > 0 && len(t.Columns) == len(t.Kinds) {
		r.kinds[t.header()] = t.Kinds
	}
}

func (t Table) header() string { return strings.Join(t.Columns, "\n") }

func (r *Reader) useTable(t Table) error {
	if len(t.Separator) != 1 || len(t.Columns) == 0 || len(t.Kinds) != len(t.Columns) {
		return ErrChanged // the stored position is invalid; a user must have edited it
	}
	for _, name := range r.options.Key {
		if !slices.Contains(t.Columns, name) {
			return &FileError{Name: r.file.Name, Err: fmt.Errorf("key: there is no column %q, only %q", name, t.Columns)}
		}
	}
	r.rows = &rows{
		separator: t.Separator[0], columns: t.Columns, kinds: []byte(t.Kinds),
		spelling: spellingOf(r.options, t.Separator[0]), short: r.options.ShortRows, repeats: r.options.Repeats, version: t.Version,
	}
	r.rows.spelling.quotedText = r.rows.spelling.quotedText && t.Version > 0
	for i, column := range t.Columns {
		name, _ := jsontext.AppendQuote(nil, column) // invalid UTF-8 is replaced
		r.rows.names = append(r.rows.names, append(name, ':'))
		if keepsText(r.options, column) {
			r.rows.kinds[i] = byte(kindText)
		}
	}
	r.remember(r.rows.table())
	return nil
}

func keepsText(o fileopt.Reading, column string) bool {
	return slices.Contains(o.Text, column) || slices.Contains(o.Text, "*")
}

func (r *rows) table() Table {
	return Table{string(r.separator), r.columns, string(r.kinds), r.version}
}

// errHeaderAgain marks a row that repeats the header, as happens in concatenated files.
var errHeaderAgain = errors.New("the header again")

// appendObject appends the current row, r.row, as a JSON object.
func (r *rows) appendObject(dst []byte) (_ []byte, err error) {
	cells := r.row.cells
	switch {
	case r.row.err != nil:
		return dst, r.row.err
	case len(cells) > len(r.columns) && r.row.width() > len(r.columns):
		return dst, fmt.Errorf("it has %d cells, but the header has %d: a cell with %q in it needs quotes", r.row.width(), len(r.columns), r.separator)
	case len(cells) < len(r.columns) && !r.short:
		return dst, fmt.Errorf("it has only %d of %d cells: fix it, or set csv.short.rows=true to fill it with nulls", len(cells), len(r.columns))
	case r.repeats != "keep" && r.row.repeats(r.columns):
		return dst, r.repeated()
	}
	dst = append(dst, '{')
	for i, name := range r.names {
		var c cell
		if i < len(cells) {
			c = cells[i]
		}
		if dst, err = r.appendCell(append(dst, name...), i, c); err != nil {
			return dst, err
		}
		dst = append(dst, ',')
	}
	dst[len(dst)-1] = '}'
	return dst, nil
}

// repeated handles a row that equals the header. It returns [errHeaderAgain] if the row cannot be data or the options
// say to skip it.
func (r *rows) repeated() error {
	typed := slices.ContainsFunc(r.kinds, func(k byte) bool { return kind(k) != kindText && kind(k) != kindUnknown })
	if typed || r.repeats == "skip" || bytes.HasPrefix(r.row.cells[0].text, []byte(utf8Mark)) {
		return errHeaderAgain
	}
	return errors.New("it equals the header: set csv.header.repeats to skip if files were joined, or to keep if it is data")
}

// repeats reports whether the row repeats the header. It is always false for a single column.
func (r *row) repeats(columns []string) bool {
	if len(columns) < 2 || len(r.cells) < len(columns) {
		return false
	}
	for i, name := range columns {
		if string(bytes.TrimPrefix(r.cells[i].text, []byte(utf8Mark))) != name {
			return false
		}
	}
	return true
}

func (r *rows) appendCell(dst []byte, column int, c cell) ([]byte, error) {
	has := kind(r.kinds[column])
	if r.spelling.null(c.text) && !(c.quoted && has == kindText) {
		return append(dst, "null"...), nil
	}
	if has != kindText {
		out, k, sure := r.spelling.appendCell(dst, c)
		if k == kindComma && has != kindComma {
			pair, cents := r.spelling.pair(c.text)
			sure = sure && (!pair || cents)
		}
		switch both := has.with(k); {
		case both != kindText && (sure || both == has):
			r.kinds[column] = byte(both)
			return out, nil
		case has != kindUnknown:
			return dst, r.typeMismatch(column, c)
		}
		r.kinds[column] = byte(kindText)
	}
	r.scratch = c.appendText(r.scratch[:0])
	return jsontext.AppendQuote(dst, r.scratch)
}

func (r *rows) typeMismatch(column int, c cell) error {
	had := "numbers"
	if kind(r.kinds[column]) == kindBool {
		had = "true and false"
	}
	if c.quoted && r.spelling.quotedText {
		return fmt.Errorf("column %q has had %s, and now %.40q in quotes: set csv.text=%[1]s or csv.quoted.numbers=true", r.columns[column], had, c.text)
	}
	return fmt.Errorf("column %q has had %s, and now %.40q: fix the cell, or set csv.text=%[1]s, csv.null or csv.decimal", r.columns[column], had, c.text)
}
