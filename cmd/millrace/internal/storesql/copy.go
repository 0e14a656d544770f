// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"database/sql/driver"
	"math"
	"regexp"
	"slices"
	"sort"
	"strings"

	"modernc.org/sqlite/vtab"
)

// A rowCopy holds rows in memory. SQLite builds no index on a virtual table, so the copy builds its own.
type rowCopy struct {
	table   *virtualTable
	rows    []*row
	bytes   int
	passing bool // it is not kept, and its memory is not counted
	used    bool

	sorted map[int]*sortedIndex // by column
	hashed map[int]*hashIndex
}

// indexFrom is the number of rows from which an index pays.
const indexFrom = 8

// find returns the rows that may satisfy a plan, in its order. The caller must not modify them.
func (c *rowCopy) find(p plan, operands []driver.Value) ([]*row, error) {
	if c.passing { // the application has selected and sorted them
		return c.rows, nil
	}
	indexed := c.used && len(c.rows) >= indexFrom
	c.used = true
	rows := c.rows
	if p.sorted {
		index, err := c.sortedBy(p.by)
		if err != nil {
			return nil, err
		}
		rows = index.within(p.intervalOf(c.table.Table, p.by, operands))
	}
	inOrder := true
	for i := 0; indexed && i < len(p.terms) && len(rows) > 1; i++ {
		fewer, ok, err := c.narrow(p, i, operands)
		if err != nil {
			return nil, err
		}
		if ok && len(fewer) < len(rows) {
			rows, inOrder = fewer, false
		}
	}
	if p.sorted && !inOrder {
		return c.sort(rows, p.by).rows, nil
	}
	return rows, nil
}

// narrow returns the rows that may satisfy one term of a plan. ok is false if that could be any row.
func (c *rowCopy) narrow(p plan, i int, operands []driver.Value) (rows []*row, ok bool, err error) {
	column := p.terms[i].column
	if within := p.intervalOf(c.table.Table, column, operands); !within.open() && c.table.Columns[column].Type != typeJSON {
		index, err := c.sortedBy(column)
		if err != nil {
			return nil, false, err
		}
		return index.within(within), true, nil
	}
	if p.terms[i].op != vtab.OpEQ {
		return nil, false, nil
	}
	index, err := c.hashedBy(column)
	if err != nil {
		return nil, false, err
	}
	rows, ok = index.equal(operands[i])
	return rows, ok, nil
}

// A sortedIndex has rows in the order of a column.
type sortedIndex struct {
	rows   []*row
	values []driver.Value
	// unreadable are the rows whose column is an error. They fail the statement only if SQLite asks for the column.
	unreadable []*row
}

func (c *rowCopy) sortedBy(column int) (*sortedIndex, error) {
	if index := c.sorted[column]; index != nil {
		return index, nil
	}
	index, size := c.sort(c.rows, column), entryBytes
	for _, v := range index.values {
		size += 8 + sizeOf(v)
	}
	if c.sorted == nil {
		c.sorted = map[int]*sortedIndex{}
	}
	c.sorted[column] = index
	return index, c.table.statement.budget.hold(size)
}

func (c *rowCopy) sort(rows []*row, column int) *sortedIndex {
	type entry struct {
		row   *row
		value driver.Value
	}
	index, entries := &sortedIndex{}, make([]entry, 0, len(rows))
	for _, r := range rows {
		if v, err := c.table.parser.column(r, column); err != nil {
			index.unreadable = append(index.unreadable, r)
		} else {
			entries = append(entries, entry{r, v})
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return compare(a.value, b.value) })
	index.rows, index.values = make([]*row, len(entries)), make([]driver.Value, len(entries))
	for i, e := range entries {
		index.rows[i], index.values[i] = e.row, e.value
	}
	return index
}

func (s *sortedIndex) within(i interval) []*row {
	from, to := 0, len(s.rows)
	if i.low != nil {
		from, _ = slices.BinarySearchFunc(s.values, i.low, compare)
	}
	if i.high != nil {
		to = max(from, sort.Search(len(s.values), func(n int) bool { return compare(s.values[n], i.high) > 0 }))
	}
	return withRows(s.rows[from:to], s.unreadable)
}

func withRows(rows, more []*row) []*row {
	if len(more) == 0 {
		return rows
	}
	return slices.Concat(rows, more)
}

// A hashIndex finds the rows that may equal a value under any affinity, for joins of columns whose types differ or
// vary. An integer, an equal real and its usual text share a bucket.
type hashIndex struct {
	buckets    map[driver.Value][]*row // by int64, float64 or string
	loose      []*row                  // other texts that may convert to a number, such as '05' and '1.5'
	unreadable []*row
}

// numberText matches at least the texts that a numeric affinity converts.
var numberText = regexp.MustCompile(`^[\s\v]*[+-]?[\d.]+([eE][+-]?\d*)?[\s\v]*(\x00|$)`)

// bucketOf returns the bucket of a value, and whether it is a loose text.
func bucketOf(v driver.Value) (bucket driver.Value, loose bool) {
	switch v := v.(type) {
	case float64:
		if v == math.Trunc(v) && v >= -1<<63 && v < 1<<63 {
			return int64(v), false
		}
	case string:
		if n, ok := canonicalInteger(v); ok {
			return n, false
		}
		return v, numberText.MatchString(v) || strings.HasSuffix(v, "Inf") // the text of an infinite real
	case []byte:
		return string(v), false
	}
	return v, false
}

func (c *rowCopy) hashedBy(column int) (*hashIndex, error) {
	if index := c.hashed[column]; index != nil {
		return index, nil
	}
	index := &hashIndex{buckets: map[driver.Value][]*row{}}
	for _, r := range c.rows {
		v, err := c.table.parser.column(r, column)
		switch bucket, loose := bucketOf(v); {
		case err != nil:
			index.unreadable = append(index.unreadable, r)
		case loose:
			index.loose = append(index.loose, r)
		case v != nil:
			index.buckets[bucket] = append(index.buckets[bucket], r)
		}
		if err := c.table.statement.budget.hold(entryBytes + sizeOf(v)); err != nil {
			return nil, err
		}
	}
	if c.hashed == nil {
		c.hashed = map[int]*hashIndex{}
	}
	c.hashed[column] = index
	return index, nil
}

// equal returns the rows that may equal v. ok is false if that could be any row.
func (h *hashIndex) equal(v driver.Value) (rows []*row, ok bool) {
	bucket, loose := bucketOf(v)
	rows = withRows(h.buckets[bucket], h.unreadable)
	if isNumber(bucket) {
		rows = withRows(rows, h.loose)
	}
	return rows, !loose
}
