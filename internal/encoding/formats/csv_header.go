// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

const (
	sampleBytes = 32 << 20 // sample size for inferring column types
	sampleRows  = 100      // sample size for detecting the separator and the header
)

// A sample is text from the beginning of a CSV file. The separator, the header and the column types are detected from
// it.
type sample struct {
	data      []byte
	final     bool  // the file ends here, so a last row without a line ending is complete
	line      int64 // line number of data[0]
	separator byte
}

// A sampled is a row of a sample, with its position in the sample.
type sampled struct {
	row
	line       int64
	end        int  // end offset in the sample's data
	afterBlank bool // the row before it is blank
}

// rows yields the complete, non-blank rows. Each is valid until the next is yielded.
func (s sample) rows() iter.Seq[*sampled] {
	return func(yield func(*sampled) bool) {
		r := sampled{line: s.line}
		for pos := 0; pos < len(s.data); pos = r.end + lineEnd(s.data[r.end:]) {
			r.split(s.data[pos:], s.separator)
			if r.end = pos + r.size; r.end == len(s.data) && !s.final || !r.blank() && !yield(&r) {
				return
			}
			r.line, r.afterBlank = r.line+r.lineEnds+1, r.blank()
		}
	}
}

// after returns the part of the sample that follows a line, given that line's end offset and number.
func (s sample) after(end int, line int64) sample {
	s.data, s.line = s.data[end+lineEnd(s.data[end:]):], line+1
	return s
}

// first returns copies of the sample's first rows, at most sampleRows.
func (s sample) first() (rows []sampled) {
	for r := range s.rows() {
		rows = append(rows, *r)
		if rows[len(rows)-1].cells = slices.Clone(r.cells); len(rows) == sampleRows {
			break
		}
	}
	return rows
}

// usualWidth returns the most common number of cells in a row, and how many rows have that number.
func usualWidth(rows []sampled) (width, count int) {
	counts := map[int]int{}
	for _, r := range rows {
		if n := len(r.cells); r.err == nil {
			if counts[n]++; counts[n] > count || counts[n] == count && n > width {
				width, count = n, counts[n]
			}
		}
	}
	return width, count
}

// bestSeparator returns the separator that splits the most rows into the same number of cells. A separator scores one
// point for each such row, and one more if it splits the first row. The comma loses ties, because it often occurs
// inside cells.
func (s sample) bestSeparator() byte {
	best, most := byte(','), 0
	for _, s.separator = range []byte("\t;|,") {
		rows := s.first()
		width, count := usualWidth(rows)
		if width < 2 {
			count = 0
		}
		if len(rows) > 0 && len(rows[0].cells) > 1 && rows[0].err == nil {
			count++
		}
		if count > most {
			best, most = s.separator, count
		}
	}
	return best
}

// titleRows returns the number of rows above the header, which form a title. Title rows are those with only one cell,
// and those that are narrower than the table and stand above a blank line.
func titleRows(rows []sampled) (n int) {
	width, _ := usualWidth(rows)
	filled := 0 // the table's width without the empty cells that spreadsheets append
	for _, r := range rows {
		filled = max(filled, min(r.width(), width))
	}
	for i, r := range rows[:len(rows)-1] {
		switch {
		case width < 2 || r.err != nil || len(r.cells) >= width && r.width() > max(1, filled/2):
			return n
		case rows[i+1].afterBlank:
			n = i + 1
		case len(r.cells) == 1 && width == 2 && (i+2 == len(rows) || !rows[i+1].hasAbove(rows[i+2], cell.word)):
			return n // this row may be the header of a single column whose cells contain commas
		case r.width() == 1 && n == i:
			n = i + 1
		}
	}
	return n
}

// findTable reads the start of a CSV file and advances to the end of its header. It reports whether a row follows.
func (r *Reader) findTable() (bool, error) {
	for !r.ended && len(r.buf) < sampleBytes && !(r.paused && r.hasRows()) {
		if err := r.more(); err != nil {
			return false, err
		}
	}
	s := r.skipPreamble(sample{data: r.buf, final: r.final, line: 1})
	rows := s.first()
	columns := r.options.Columns
	hasHeader := len(columns) == 0 || r.options.HeaderLine > 0
	var titles []sampled
	if hasHeader && len(rows) > 0 && r.options.HeaderLine == 0 {
		n := titleRows(rows)
		titles, rows = rows[:n], rows[n:]
	}
	switch {
	case len(rows) == 0 && !r.ended:
		return false, &FileError{r.file.Name, s.line, fmt.Errorf("no row ends in the first %d MiB", sampleBytes>>20)}
	case len(rows) > 0 && hasHeader && rows[0].err != nil:
		return false, &FileError{r.file.Name, rows[0].line, rows[0].err}
	case len(rows) == 1 && len(titles) > 0 && r.final && !plainTitle(titles, rows):
		return false, &FileError{r.file.Name, rows[0].line, checkHeader(titles, rows)}
	case len(rows) == 0 || hasHeader && len(rows) == 1 && r.ended:
		return false, nil
	}
	r.at = cursor{}
	if start := len(r.buf) - len(s.data); hasHeader {
		header := rows[0]
		r.at = cursor{pos: start + header.end, line: header.line + header.lineEnds}
		s = s.after(header.end, r.at.line)
	} else if start > 0 {
		r.at = cursor{pos: lineLength(r.buf), line: 1} // the end of the "sep=" line
	}
	if len(columns) == 0 {
		var err error
		if columns, err = r.headerNames(rows); err == nil && r.options.HeaderLine == 0 {
			err = checkHeader(titles, rows)
		}
		if err != nil {
			return false, &FileError{r.file.Name, rows[0].line, err}
		}
	}
	table := Table{Separator: string(s.separator), Columns: distinct(columns), Version: 1}
	if len(r.options.Columns) == 0 && r.options.HeaderLine == 0 {
		r.reportHeader(table, titles, rows)
	}
	table.Kinds = r.findKinds(s, table)
	return true, r.useTable(table)
}

// hasRows reports whether the buffered text has a header and a data row. If the options name the columns, a data row is
// enough.
func (r *Reader) hasRows() bool {
	rows := r.skipPreamble(sample{data: r.buf, line: 1}).first()
	return len(rows) > 0 && (len(rows)-titleRows(rows) > 1 || len(r.options.Columns) > 0 && r.options.HeaderLine == 0)
}

// skipPreamble skips Excel's "sep=;" line and the lines above "csv.header.line", and sets the separator.
func (r *Reader) skipPreamble(s sample) sample {
	first := s.data[:lineLength(s.data)]
	if hint := bytes.Trim(first, `"`); len(hint) >= 5 && bytes.EqualFold(hint[:4], []byte("sep=")) && len(bytes.Trim(hint[4:], string(hint[4:5]))) == 0 {
		s = s.after(len(first), 1)
		s.separator, _ = ParseSeparator(string(hint[4:5])) // 0 if it is not a valid separator
	}
	for s.line < int64(r.options.HeaderLine) && len(s.data) > 0 {
		s = s.after(lineLength(s.data), s.line)
	}
	if given, _ := ParseSeparator(r.options.Separator); given != 0 { // Check has validated it
		s.separator = given
	}
	if s.separator == 0 {
		s.separator = s.bestSeparator()
	}
	return s
}

// headerNames returns the cells of rows[0], except for trailing columns that have neither a name nor values.
func (r *Reader) headerNames(rows []sampled) (names []string, _ error) {
	width := 1
	for _, row := range rows {
		width = max(width, min(row.width(), len(rows[0].cells)))
	}
	for _, c := range rows[0].cells[:width] {
		name, err := r.charset.decode(c.appendText(nil))
		if err != nil {
			return nil, err
		}
		if bytes.IndexByte(name, 0) >= 0 {
			return nil, errors.New("it is not text")
		}
		names = append(names, strings.TrimSpace(string(name)))
	}
	return names, nil
}

// hasAbove reports whether r has a cell that passes the given test, in a column where the lower row has a number or a
// date.
func (r sampled) hasAbove(lower sampled, sort func(cell) bool) bool {
	for i, c := range r.cells[:min(len(r.cells), len(lower.cells))] {
		if lower.cells[i].numeric() && sort(c) {
			return true
		}
	}
	return false
}

func (c cell) empty() bool { return len(c.text) == 0 }
func (c cell) word() bool  { return !c.empty() && !c.numeric() }

func (c cell) numeric() bool {
	return len(bytes.Trim(c.text, "0123456789+-.,:/ ")) == 0 && bytes.ContainsAny(c.text, "0123456789")
}

// distinct names the unnamed columns, and appends a number to duplicate names. It ignores case, as SQL does.
func distinct(names []string) []string {
	given, taken := map[string]bool{}, map[string]bool{}
	for _, name := range names {
		given[strings.ToLower(name)] = true
	}
	unique := make([]string, len(names))
	for i, name := range names {
		stem, n := name, 2
		if name == "" {
			stem, n = "column", i+1
		}
		for ; name == "" || taken[strings.ToLower(name)] || name != names[i] && given[strings.ToLower(name)]; n++ {
			name = fmt.Sprintf("%s_%d", stem, n)
		}
		unique[i], taken[strings.ToLower(name)] = name, true
	}
	return unique
}
