// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"slices"
	"strings"
)

// An evidence accumulates what the cells of one CSV column reveal about the column's type, which is called its kind.
type evidence struct {
	kind     kind
	sure     bool   // the decimal mark is unambiguous
	numerals int    // cells that a person would read as numbers
	words    int    // all other non-null cells
	line     int64  // the line number of the cell stored below
	cell     string // the first cell that kept the column from being numeric
	code     bool   // that cell is a code such as 01234, which should be text
	quoted   bool   // that cell is a number in quotes

	// The field list is set if some cell could be a list of two ascending numbers, such as 3,4. The field noList is set
	// if some cell with a decimal mark cannot be such a list, such as 12,5.
	list, noList bool
	decimals     int  // number of decimals in the last cell that had any
	uneven       bool // cells differ in their number of decimals
	trailingZero bool
}

// result returns the kind of the column. A column of decimal numbers stays text if its decimal mark is ambiguous, or if
// its cells may be lists. It also stays text if it is part of the record key and has values such as 1.1 and 1.10, which
// must remain distinct.
func (e evidence) result(key bool) kind {
	if (e.kind == kindPoint || e.kind == kindComma) && (!e.sure || e.list && !e.noList || key && e.uneven && e.trailingZero) {
		return kindText
	}
	return e.kind
}

// findKinds infers the kinds of a table's columns from a sample and from earlier files with the same header.
func (r *Reader) findKinds(s sample, t Table) string {
	if slices.Contains(r.options.Text, "*") {
		return strings.Repeat(string(kindText), len(t.Columns))
	}
	columns, allQuoted := r.gather(s, t)
	earlier := r.kinds[t.header()]
	kinds := make([]byte, len(columns))
	for i, e := range columns {
		k := e.result(slices.Contains(r.options.Key, t.Columns[i]))
		if len(earlier) == len(kinds) && kind(earlier[i]) != kindUnknown {
			if was := kind(earlier[i]); was.with(k) == kindText {
				k = was // rows that don't fit are rejected
			} else {
				k = was.with(k)
			}
		} else if k == kindText && e.numerals > e.words && !keepsText(r.options, t.Columns[i]) {
			r.explainText(t.Columns[i], e, allQuoted)
		}
		kinds[i] = byte(k)
	}
	return string(kinds)
}

// explainText logs why a column that looks numeric is treated as text, unless that is clearly intended.
func (r *Reader) explainText(column string, e evidence, allQuoted bool) {
	log := r.log.With("file", r.file.Name, "column", column, "line", e.line, "cell", e.cell)
	switch {
	case e.code || e.line == 0 || e.quoted && !allQuoted:
	case e.quoted:
		log.Warn("a column stays text because its cells are in quotes: set csv.quoted.numbers=true if they are numbers, or else csv.text")
	case e.kind == kindComma && e.list:
		log.Warn("a column stays text because its cells may be lists: set csv.decimal=comma if they are numbers, or else csv.text")
	default:
		log.Warn("a column stays text because of one cell: see csv.null, csv.decimal and csv.text")
	}
}

func (r *Reader) gather(s sample, t Table) (columns []evidence, allQuoted bool) {
	columns, allQuoted = make([]evidence, len(t.Columns)), true
	for i := range columns {
		columns[i].kind = kindUnknown
	}
	spelling, decoder := spellingOf(r.options, s.separator), decoderOf(r.text, r.options.Encoding)
	unquoted := spelling
	unquoted.quotedText = false
	var scratch []byte
	for row := range s.rows() {
		raw := s.data[row.end-row.size : row.end]
		decoded, err := decoder.decode(raw)
		if err == nil && !bytes.Equal(decoded, raw) {
			row.split(decoded, s.separator)
		}
		short := len(row.cells) < len(columns) && !r.options.ShortRows
		if err != nil || row.err != nil || short || row.width() > len(columns) || r.options.Repeats != "keep" && row.repeats(t.Columns) {
			continue // the row will not be sent
		}
		if row.totals() && columns[0].kind.number() {
			continue // the row will be rejected, and must not turn a column into text
		}
		for i, c := range row.cells[:min(len(row.cells), len(columns))] {
			allQuoted = allQuoted && (c.quoted || c.empty())
			if e := &columns[i]; e.kind != kindText || e.numerals+e.words < sampleRows {
				var k, bare kind
				var sure bool
				if scratch, k, sure = spelling.appendCell(scratch[:0], c); k == kindText && c.quoted {
					scratch, bare, _ = unquoted.appendCell(scratch[:0], c)
				}
				if k == kindPoint || k == kindComma {
					e.addFraction(spelling, k, row.line, c.text)
				}
				e.add(k, sure, bare.number() || bare == kindBool, row.line, c.text)
			}
		}
	}
	return columns, allQuoted
}

func (e *evidence) addFraction(s spelling, mark kind, line int64, text []byte) {
	pair, cents := s.pair(text)
	if pair && !cents && e.line == 0 {
		e.line, e.cell = line, string(text)
	}
	e.list, e.noList = e.list || pair && !cents, e.noList || !pair
	decimals := len(text) - bytes.LastIndexByte(text, byte(mark)) - 1
	e.decimals, e.uneven = decimals, e.uneven || e.decimals != 0 && e.decimals != decimals
	e.trailingZero = e.trailingZero || text[len(text)-1] == '0'
}

// add counts a cell of kind k. The parameter quoted means that the cell is text only because of its quotes.
func (e *evidence) add(k kind, sure, quoted bool, line int64, text []byte) {
	switch {
	case k == kindUnknown:
		return
	case k.number() || quoted || k == kindText && amount(text):
		e.numerals++
	default:
		e.words++
	}
	both := e.kind.with(k)
	if both == kindText && e.kind != kindText || !sure && e.line == 0 {
		e.line, e.cell = line, string(text[:min(len(text), 40)])
		e.code, e.quoted = !quoted && len(bytes.TrimLeft(text, "+0123456789")) == 0, quoted
	}
	e.kind, e.sure = both, e.sure || sure && k != kindWhole
}

// amount reports whether text is digits with a comma, as in 1,234.5 and 1 234,5.
func amount(text []byte) bool {
	return bytes.IndexByte(text, ',') > 0 && len(bytes.Trim(text, "-0123456789., \u00a0\u202f")) == 0
}

// totals reports whether a row looks like a totals row at the bottom of a table.
func (r *row) totals() bool {
	first := bytes.TrimSuffix(r.cells[0].text, []byte(":"))
	for _, word := range [...]string{"total", "totals", "grand total", "sum", "summe", "gesamt", "totale", "totaal"} {
		if len(first) == len(word) && bytes.EqualFold(first, []byte(word)) {
			return true
		}
	}
	return false
}
