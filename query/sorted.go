// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/statestore"
)

// sortedRows reorders rows with windowed keys by key and then by window. Stores and other instances deliver them in
// byte order.
type sortedRows struct {
	statestore.RawRows
	sorter *keyorder.Sorter
	held   []heldRow // indexed by the slot number that sorter gives a row
	place  []byte
	slot   int
	err    error
}

type heldRow struct {
	value     []byte
	timestamp int64
}

// sorted returns the wanted rows as the caller gets them: in the order of their keys, or in that of an index.
func (s *source) sorted(ctx context.Context, rows statestore.RawRows, w wanted, o *options) statestore.RawRows {
	if w.index != nil {
		return &indexedRows{RawRows: rows, store: statestore.KeyValueCoreOf(s.codec), index: w.index}
	}
	sorter := w.sorter()
	if sorter == nil {
		return rows
	}
	sorter.Rescan = func(prefix []byte, each func([]byte) error) error {
		again, err := s.tryOpen(ctx, wanted{span: statestore.Span{First: prefix, Prefix: true, Order: w.span.Order}}, o)
		if err != nil {
			return err
		}
		defer again.Close()
		for err == nil && again.Next() {
			err = cmp.Or(context.Cause(ctx), each(again.Place()))
		}
		return cmp.Or(err, again.Err())
	}
	return &sortedRows{RawRows: rows, sorter: sorter}
}

func (r *sortedRows) Next() bool {
	for r.sorter.NeedsRow() {
		if !r.RawRows.Next() {
			r.sorter.End()
			break
		}
		slot := r.sorter.Add(r.RawRows.Place())
		if slot == len(r.held) {
			r.held = append(r.held, heldRow{value: []byte{}}) // an empty value is not a null
		}
		r.held[slot] = heldRow{append(r.held[slot].value[:0], r.RawRows.Value()...), r.RawRows.Timestamp()}
	}
	if r.Err() != nil {
		return false
	}
	if r.place, r.slot, r.err = r.sorter.Take(); errors.Is(r.err, statestore.ErrUnordered) {
		r.err = unordered(r.err)
	}
	return r.place != nil
}

func (r *sortedRows) Place() []byte    { return r.place }
func (r *sortedRows) Value() []byte    { return r.held[r.slot].value }
func (r *sortedRows) Timestamp() int64 { return r.held[r.slot].timestamp }
func (r *sortedRows) Err() error       { return cmp.Or(r.RawRows.Err(), r.err) }
