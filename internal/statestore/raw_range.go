// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"encoding/binary"
	"fmt"
)

// A rawRange implements [RawRows] for one key range of a backing store, merged with its committed write buffers.
type rawRange struct {
	view   RawView
	accept func(row []byte) bool
	before int // length of the key prefix that Place leaves out
	rows   merge
	row    *cursor
	body   []byte
	err    error
}

func (r *rawRange) Next() bool {
	for r.err == nil {
		row := r.rows.next()
		if row == nil {
			r.err = r.view.failed(r.rows.err)
			return false
		}
		key := row.key
		r.row = row
		if r.body = row.body(); len(key) < r.before || len(r.body) < stampLen {
			r.err = r.view.failed(fmt.Errorf("row %x: %w", key, ErrDamaged))
			return false
		}
		if r.accept == nil || r.accept(key) {
			return true
		}
	}
	return false
}

func (r *rawRange) Place() []byte    { return r.row.key[r.before:] }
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
