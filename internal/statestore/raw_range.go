// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// A rawRange implements [RawRows] for one key range of a backing store, merged with its committed write buffers.
type rawRange struct {
	view    RawView
	span    *rawSpan
	buffers []*WriteBuffer
	left    keyRange // has all rows that are still to be read
	rows    merge
	row     *cursor
	body    []byte
	err     error

	passing []byte // the segment and key of the last row that was not wanted
	passed  int    // how many of that key's rows were not wanted
}

// A timeRange holds the wanted times of a store whose rows are ordered by segment, key and time.
type timeRange struct {
	lo, hi int64
	suffix int // the length of a stored key from its time on; 0: the store has another order
}

// rowsPerSeek is about how many rows can be read in the time of one seek.
const rowsPerSeek = 16

func (r *rawRange) Next() bool {
	for r.err == nil {
		row := r.rows.next()
		if row == nil {
			r.err = r.view.failed(r.rows.err)
			return false
		}
		key := row.key
		r.row = row
		if r.body = row.body(); len(key) < r.span.before || len(r.body) < stampLen {
			r.err = r.view.failed(fmt.Errorf("row %x: %w", key, ErrDamaged))
			return false
		}
		if r.span.accept == nil || r.span.accept(key) {
			return true
		}
		r.pass(key)
	}
	return false
}

// pass notes a row that is not wanted. If its key has many rows outside the wanted times, the scan seeks past them.
func (r *rawRange) pass(row []byte) {
	times := r.span.times
	if times.suffix == 0 {
		return
	}
	n := len(row) - times.suffix
	key, t := row[:n], keyenc.Time(row[n:])
	if !bytes.Equal(key, r.passing) {
		r.passing, r.passed = append(r.passing[:0], key...), 0
	}
	if r.passed++; r.passed < rowsPerSeek || times.lo <= t && t <= times.hi {
		return
	}
	r.passed = 0
	switch key, forward := slices.Clone(key), r.rows.order == Forward; {
	case forward && t < times.lo:
		r.left.lower = keyenc.AppendTime(key, times.lo)
	case forward:
		r.left.lower = successor(key)
	case t > times.hi:
		r.left.upper = successor(keyenc.AppendTime(key, times.hi))
	default:
		r.left.upper = key
	}
	r.err = r.view.failed(r.seek())
}

// seek continues the scan with the rows of r.left.
func (r *rawRange) seek() error {
	if bytes.Compare(r.left.lower, r.left.upper) >= 0 {
		return r.rows.close()
	}
	if r.rows.base != nil {
		r.rows.base.Narrow(r.left.lower, r.left.upper)
	}
	r.rows.cursors, r.rows.begun = r.rows.cursors[:0], false
	return r.rows.stack(r.buffers, nil, r.left)
}

func (r *rawRange) Place() []byte    { return r.row.key[r.span.before:] }
func (r *rawRange) Value() []byte    { return r.body[stampLen:] }
func (r *rawRange) Timestamp() int64 { return int64(binary.BigEndian.Uint64(r.body)) }
func (r *rawRange) Err() error       { return r.err }
func (r *rawRange) Close() error     { return r.view.failed(r.rows.close()) }

// A rawRow is a single row that was looked up.
type rawRow struct {
	place, body []byte
	given       bool
}

func (r *rawRow) Next() bool {
	first := !r.given
	r.given = true
	return first
}

func (r *rawRow) Place() []byte    { return r.place }
func (r *rawRow) Value() []byte    { return r.body[stampLen:] }
func (r *rawRow) Timestamp() int64 { return int64(binary.BigEndian.Uint64(r.body)) }
func (r *rawRow) Err() error       { return nil }
func (r *rawRow) Close() error     { return nil }
