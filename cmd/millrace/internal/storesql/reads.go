// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"math"
)

// reads is what an attempt at a statement has read of a table. It keeps the rows that a join reads from the
// application linear in the size of the table.
type reads struct {
	copies   map[selection]*rowCopy
	streamed map[selection]bool
	repeated map[selection]bool // an earlier attempt asked for these twice

	requests int
	cost     int // of all requests, in rows
	size     int // the store's approximate number of rows; 0 if it is not known yet
}

func (r *reads) reset() {
	*r = reads{copies: map[selection]*rowCopy{}, streamed: map[selection]bool{}, repeated: r.repeated}
}

// countAfter is the cost from which it pays to ask for the store's size.
const countAfter = 1000

// read returns rows that include a selection: a complete copy, or else the first rows and a stream of the others.
func (t *virtualTable) read(which selection) (*rowCopy, *stream, error) {
	r := &t.reads
	kept := r.copies[which]
	again := kept == nil && r.streamed[which] || kept != nil && len(kept.rows) >= indexFrom
	if again && t.declined && !t.joined { // this is a join, so plan it with indexes of the copy
		t.joined, r.repeated[which] = true, true
		return nil, nil, errRestart
	}
	if kept != nil {
		return kept, nil, nil
	}
	if err := t.copyAllIfCheaper(); err != nil || r.copies[""] != nil {
		return r.copies[""], nil, err
	}
	if again || r.repeated[which] {
		c, err := t.copyOf(which, math.MaxInt)
		return c, nil, err
	}
	rest, err := t.request(which)
	if err != nil {
		return nil, nil, err
	}
	first, budget := &rowCopy{table: t}, &t.statement.budget
	complete, err := first.fill(rest, t.statement.smallBytes, budget.rowsLeft()/16)
	if complete || err != nil {
		rest.close()
		rest = nil
	}
	if err != nil {
		return nil, nil, err
	}
	if complete && budget.held < budget.free() { // keeping it must not cost the statement its memory
		r.copies[which] = first
		return first, nil, budget.hold(entryBytes + len(which))
	}
	first.passing, r.streamed[which] = true, true
	return first, rest, budget.hold(entryBytes + len(which) - first.bytes)
}

// copyOf reads a selection into memory and keeps it. It fails beyond the given size.
func (t *virtualTable) copyOf(which selection, maxBytes int) (*rowCopy, error) {
	rows, err := t.request(which)
	if err != nil {
		return nil, err
	}
	defer rows.close()
	c, budget := &rowCopy{table: t}, &t.statement.budget
	complete, err := c.fill(rows, maxBytes, math.MaxInt)
	if err == nil && !complete {
		err = budget.limits.tooMuchMemory()
	}
	if err != nil {
		return nil, errors.Join(err, budget.hold(-c.bytes))
	}
	t.reads.copies[which] = c
	return c, nil
}

// copyAllIfCheaper copies the whole store once the requests for its parts have cost as much as that will. An IN or a
// join by key thus costs about twice the better of lookups and a scan at most. If the copy does not fit the limits,
// the lookups go on.
func (t *virtualTable) copyAllIfCheaper() error {
	r, budget := &t.reads, &t.statement.budget
	if r.requests < 2 || r.cost < countAfter || r.copies[""] != nil {
		return nil
	}
	if r.size == 0 {
		r.size = t.count()
	}
	if r.cost < r.size || r.size > budget.rowsLeft()/2 {
		return nil
	}
	before := budget.rows
	_, err := t.copyOf("", budget.free()/2)
	if _, limit := errors.AsType[*LimitError](err); limit {
		r.size, budget.rows, err = math.MaxInt, before, nil
	}
	return err
}

// count returns the approximate number of rows, or the largest int if the application can't tell.
func (t *virtualTable) count() int {
	body, err := t.statement.api.Open(t.statement.ctx, t.path()+"/count?timeout=1s")
	if err != nil {
		return math.MaxInt
	}
	defer body.Close()
	var count struct {
		Rows int `json:"rows"`
	}
	if json.UnmarshalRead(body, &count) != nil {
		return math.MaxInt
	}
	return max(count.Rows, 1)
}

// fill reads rows until the stream ends, or the copy has reached a size or a number of rows.
func (c *rowCopy) fill(from *stream, maxBytes, maxRows int) (complete bool, err error) {
	for c.bytes < maxBytes && len(c.rows) <= maxRows {
		line, err := from.next()
		if line == nil {
			return err == nil, err
		}
		r := &row{line: bytes.Clone(line)}
		if len(c.rows) > 0 {
			r.follow(c.rows[len(c.rows)-1].identity(), c.rows[len(c.rows)-1].twin)
		}
		size := cap(r.line) + 8*len(c.table.Columns) + 2*sliceBytes
		c.rows, c.bytes = append(c.rows, r), c.bytes+size
		if err := c.table.statement.budget.hold(size); err != nil {
			return false, err
		}
	}
	return false, nil
}
