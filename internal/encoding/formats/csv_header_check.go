// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
)

// checkHeader checks the guess that rows[0] is the header of a CSV file, and that the rows above it are titles. It
// returns an error if rows[0] looks like data, or if a row above or below it may hold the column names.
func checkHeader(titles, rows []sampled) error {
	header := rows[0]
	if len(titles) > 0 && !evidentHeader(rows) && !plainTitle(titles, rows) {
		return fmt.Errorf("the column names may be here or in line %d: set csv.header.line", titles[len(titles)-1].line)
	}
	if len(rows) < 2 || seriesHeader(rows) {
		return nil
	}
	next := rows[1]
	if header.hasAbove(next, cell.numeric) && !header.hasAbove(next, cell.word) || !evidentHeader(rows) && likeItsColumns(rows) {
		return fmt.Errorf("it looks like data, not like column names: set csv.columns to name them, or csv.header.line=%d if it is the header", header.line)
	}
	if len(rows) < 3 || slices.ContainsFunc(next.cells, cell.numeric) || !next.hasAbove(rows[2], cell.word) {
		return nil
	}
	switch {
	case header.hasAbove(rows[2], cell.empty) || slices.ContainsFunc(header.cells[:header.width()], cell.empty):
		return fmt.Errorf("the column names may be here or in line %d: set csv.header.line", next.line)
	case next.hasAbove(rows[2], cell.empty):
		return fmt.Errorf("line %d looks like units: remove it, or set csv.header.line=%d if it is data", next.line, header.line)
	}
	return nil
}

// reportHeader logs the chosen header. It logs a warning if title lines are skipped. It also warns, once for each
// distinct header, if the header looks like any other row and was chosen only because it comes first.
func (r *Reader) reportHeader(t Table, titles, rows []sampled) {
	log := r.log.With("file", r.file.Name, "line", rows[0].line, "columns", t.Columns)
	_, known := r.kinds[t.header()]
	switch {
	case len(titles) > 0:
		log.Warn("lines above the header are skipped as a title: set csv.header.line to confirm or change that",
			"skipped", len(titles), "title", fmt.Sprintf("%.60s", titles[0].cells[0].text))
	case !known && !evidentHeader(rows):
		log.Warn("the first row is taken for the header: set csv.header.line to confirm that, or csv.columns if it is data")
	default:
		log.Info("read the CSV header")
	}
}

// evidentHeader reports whether rows[0] is clearly different from the data rows below it.
func evidentHeader(rows []sampled) bool {
	header := rows[0]
	return seriesHeader(rows) || slices.ContainsFunc(rows[1:], func(r sampled) bool { return header.hasAbove(r, cell.word) }) &&
		!slices.ContainsFunc(rows[1:], func(r sampled) bool { return header.hasAbove(r, cell.numeric) && !header.hasAbove(r, cell.word) })
}

// plainTitle reports whether every title row has fewer cells than rows[0], so that none can be the header.
func plainTitle(titles, rows []sampled) bool {
	return !slices.ContainsFunc(titles, func(r sampled) bool { return len(r.cells) >= rows[0].width() })
}

var period = regexp.MustCompile(`^(18|19|20)\d\d([-/]\d\d){0,2}$`)

// seriesHeader reports whether rows[0] is a header whose column names are a series of numbers, such as years. That is
// the case if rows[0] is such a series and most rows below it are not.
func seriesHeader(rows []sampled) bool {
	if !rows[0].series() {
		return false
	}
	alike := 0
	for _, r := range rows[1:] {
		if r.series() || slices.ContainsFunc(r.cells[1:], func(c cell) bool { return period.Match(c.text) }) && !r.hasOtherNumbers() {
			alike++
		}
	}
	return 2*alike < len(rows)-1
}

// series reports whether the numbers in a row form a series: either years, months or days in order, or at least ten
// consecutive integers.
func (r sampled) series() bool {
	var texts []string
	counts, last := true, 0
	for _, c := range r.cells {
		if c.numeric() {
			n, err := strconv.Atoi(string(c.text))
			counts, last = counts && err == nil && (len(texts) == 0 || n == last+1), n
			texts = append(texts, string(c.text))
		}
	}
	if len(texts) > 1 && texts[0] > texts[1] {
		slices.Reverse(texts)
	}
	ordered := len(texts) > 1 && slices.IsSorted(texts) && len(slices.Compact(slices.Clone(texts))) == len(texts)
	return counts && len(texts) >= 10 || ordered && !r.hasOtherNumbers()
}

// hasOtherNumbers reports whether a row has a number that is not a year, month or day.
func (r sampled) hasOtherNumbers() bool {
	return slices.ContainsFunc(r.cells, func(c cell) bool { return c.numeric() && !period.Match(c.text) })
}

// likeItsColumns reports whether rows[0] resembles data. It does if one of its cells recurs further down in the same
// column, or if a column has an email address or URL both in rows[0] and further down.
func likeItsColumns(rows []sampled) bool {
	address := func(c cell) bool { return bytes.IndexByte(c.text, '@') > 0 || bytes.Contains(c.text, []byte("://")) }
	header := rows[0].cells
	for _, r := range rows[1:] {
		if slices.EqualFunc(header, r.cells, func(a, b cell) bool { return bytes.Equal(a.text, bytes.TrimPrefix(b.text, []byte(utf8Mark))) }) {
			continue // a repeated header in concatenated files
		}
		for i, c := range r.cells[:min(len(r.cells), len(header))] {
			if !c.empty() && bytes.Equal(c.text, header[i].text) || address(c) && address(header[i]) {
				return true
			}
		}
	}
	return false
}
