// SPDX-License-Identifier: Apache-2.0

// Package rowhistory keeps the rows that a table had before its last changes, for an operator that the table runs ahead of:
// see [plan.Node.KeepEarlier].
//
// A turn is the place of a record in the order of event time. Each change leaves its turn and the row that it has replaced.
// The rows of a key form a queue, and a lookup removes those that it has passed. So the operator never sees a row go back,
// whatever the turns of its records. The format is in docs/reference/store.md.
package rowhistory

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// numberBytes follow the table's key in a key of the store. The number 0 is that of the head.
const numberBytes = 8

// sweptAtOnce is how many rows one call of Sweep reads.
const sweptAtOnce = 2048

// Store returns the definition of a store for a table whose keys have a suffix: see [plan.Rows].
func Store(name, site string, suffix int) *plan.Store {
	return &plan.Store{
		Name: name, Site: site, Rows: plan.Rows{Suffix: suffix + numberBytes}, Prefetchers: plan.NoPrefetchers,
		Open: func(base state.Base, opt state.Options) state.Core {
			return state.NewKeyValueCore(name, state.CodecOf(serde.Bytes), state.CodecOf(serde.Bytes), base, opt)
		},
	}
}

// Rows is such a store in one task. Keys and rows are encoded.
type Rows struct {
	store *state.KeyValueStore[[]byte, []byte]
	place []byte        // reused
	next  opt.V[[]byte] // where the sweep goes on
}

// Open returns the rows of an open store.
func Open(store state.Core) *Rows {
	r := &Rows{store: state.Typed[*state.KeyValueStore[[]byte, []byte]](store)}
	r.store.ExpectChurn()
	return r
}

// A head says which rows a key has. Like those, it is stored behind a turn.
type head struct {
	turn       []byte // of the last row
	first, end uint64
}

func (r *Rows) at(key []byte, number uint64) []byte {
	r.place = binary.BigEndian.AppendUint64(append(r.place[:0], key...), number)
	return r.place
}

// get returns the turn and the rest of a stored value, or nil.
func (r *Rows) get(key []byte, number uint64) (turn, rest []byte, _ error) {
	v, _, ok, err := r.store.Get(r.at(key, number))
	switch {
	case err != nil || !ok:
		return nil, nil, err
	case len(v) < plan.TurnBytes || number == 0 && len(v) != plan.TurnBytes+2*numberBytes:
		return nil, nil, fmt.Errorf("earlier row of a table: %w", state.ErrDamaged)
	}
	return v[:plan.TurnBytes], v[plan.TurnBytes:], nil
}

func (r *Rows) head(key []byte) (head, error) {
	turn, rest, err := r.get(key, 0)
	if turn == nil {
		return head{first: 1, end: 1}, err
	}
	return head{turn, binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[numberBytes:])}, nil
}

func (r *Rows) setHead(key []byte, h head, timestamp int64) error {
	if h.first == h.end {
		return r.store.Delete(r.at(key, 0), timestamp)
	}
	return r.store.Put(r.at(key, 0), binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(bytes.Clone(h.turn), h.first), h.end), timestamp)
}

// Add notes a change of key. change is its turn, followed by the row that it has replaced; the store keeps it. If the
// turn is before that of the last change, the order is broken, and no row from before that one is kept.
func (r *Rows) Add(key, change []byte, timestamp int64) error {
	h, err := r.head(key)
	if err == nil && bytes.Compare(change[:plan.TurnBytes], h.turn) < 0 {
		_, err = r.pass(key, &h, h.turn, timestamp)
	}
	if err != nil {
		return err
	}
	return r.push(key, h, change, timestamp)
}

// Append is Add for a reader that takes each change by At. It keeps all rows, whatever their turns.
func (r *Rows) Append(key, change []byte, timestamp int64) error {
	h, err := r.head(key)
	if err != nil {
		return err
	}
	return r.push(key, h, change, timestamp)
}

func (r *Rows) push(key []byte, h head, change []byte, timestamp int64) error {
	if err := r.store.Put(r.at(key, h.end), change, timestamp); err != nil {
		return err
	}
	return r.setHead(key, head{change[:plan.TurnBytes], h.first, h.end + 1}, timestamp)
}

// First returns the oldest row of key, or nil. It is for rows that are not swept.
func (r *Rows) First(key []byte) ([]byte, error) {
	h, err := r.head(key)
	if err != nil || h.turn == nil {
		return nil, err
	}
	_, row, err := r.get(key, h.first)
	return row, err
}

// At returns the row that key had after the changes up to a turn, or nil if that is its present one. An empty turn is
// after all.
func (r *Rows) At(key, turn []byte, timestamp int64) (row []byte, _ error) {
	h, err := r.head(key)
	if err != nil || h.turn == nil {
		return nil, err
	}
	if len(turn) == 0 {
		turn = h.turn
	}
	first := h.first
	if row, err = r.pass(key, &h, turn, timestamp); err != nil || h.first == first {
		return row, err
	}
	return row, r.setHead(key, h, timestamp)
}

// pass removes the rows up to a turn, and returns the next one or nil. Sweep may have removed some before.
func (r *Rows) pass(key []byte, h *head, turn []byte, timestamp int64) ([]byte, error) {
	for ; h.first < h.end; h.first++ {
		at, row, err := r.get(key, h.first)
		switch {
		case err != nil || bytes.Compare(at, turn) > 0:
			return row, err
		case at != nil:
			if err := r.store.Delete(r.at(key, h.first), timestamp); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

// Sweep removes some more rows up to a turn, of whatever key. It reports whether it has come to the end of the store.
func (r *Rows) Sweep(turn []byte) (ended bool, _ error) {
	sc := r.store.First(sweptAtOnce+1, r.next, opt.None[[]byte](), state.Forward)
	defer sc.Close()
	for read := 0; sc.Next(); read++ {
		if read == sweptAtOnce {
			r.next = opt.Some(bytes.Clone(sc.Key()))
			return false, nil
		}
		if v := sc.Value(); bytes.Compare(v[:min(len(v), plan.TurnBytes)], turn) <= 0 {
			if err := r.store.Delete(sc.Key(), sc.Timestamp()); err != nil {
				return false, err
			}
		}
	}
	r.next = opt.None[[]byte]()
	return true, sc.Err()
}
