// SPDX-License-Identifier: Apache-2.0

// Package rowhistory keeps earlier versions of a table's rows, for an operator that looks rows up while the table runs
// ahead of it in event time. See [plan.Node.KeepEarlier].
//
// A turn is the position of a record in event-time order, as bytes that sort in that order. For each change of the
// table, the store keeps the change's turn and the row that the change replaced. The kept rows of a key form a queue. A
// lookup for a record removes the rows up to the record's turn, so the operator never sees an older version after a
// newer one. docs/reference/store.md describes the format.
package rowhistory

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// numberBytes is the size of the sequence number that follows the table's key in a store key. The number 0 is for the
// key's [head].
const numberBytes = 8

// sweptAtOnce is how many rows one call of Sweep reads.
const sweptAtOnce = 2048

// Store returns the definition of the store for a table. For suffix, see [plan.Rows].
func Store(name, site string, suffix int) *plan.Store {
	return &plan.Store{
		Name: name, Site: site, Rows: plan.Rows{Suffix: suffix + numberBytes}, Prefetchers: plan.NoPrefetchers,
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.NewKeyValueCore(name, statestore.CodecOf(serde.Bytes), statestore.CodecOf(serde.Bytes), base, opt)
		},
	}
}

// Rows is the open store of one task. Its methods take and return encoded keys and rows.
type Rows struct {
	store  *statestore.KeyValueStore[[]byte, []byte]
	keyBuf []byte        // buffer for store keys
	next   opt.V[[]byte] // the key at which Sweep continues
}

// Open returns the rows of an open store.
func Open(store statestore.Core) *Rows {
	r := &Rows{store: statestore.Typed[*statestore.KeyValueStore[[]byte, []byte]](store)}
	r.store.ExpectChurn()
	return r
}

// A head holds the range [first, end) of the sequence numbers of a key's rows. Like a row, it is stored with a turn as
// its prefix.
type head struct {
	turn       []byte // of the last row
	first, end uint64
}

func (r *Rows) at(key []byte, number uint64) []byte {
	r.keyBuf = binary.BigEndian.AppendUint64(append(r.keyBuf[:0], key...), number)
	return r.keyBuf
}

// get returns the turn and the remainder of a stored value, or nil if there is none.
func (r *Rows) get(key []byte, number uint64) (turn, rest []byte, _ error) {
	v, _, ok, err := r.store.Get(r.at(key, number))
	switch {
	case err != nil || !ok:
		return nil, nil, err
	case len(v) < plan.TurnBytes || number == 0 && len(v) != plan.TurnBytes+2*numberBytes:
		return nil, nil, fmt.Errorf("earlier row of a table: %w", statestore.ErrDamaged)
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

// Add records a change of key. The slice change holds the turn and then the replaced row, and the store retains it. If
// the turn is earlier than the key's last one, Add first drops all rows of the key, to keep the queue in order.
func (r *Rows) Add(key, change []byte, timestamp int64) error {
	h, err := r.head(key)
	if err == nil && bytes.Compare(change[:plan.TurnBytes], h.turn) < 0 {
		_, err = r.dropUpTo(key, &h, h.turn, timestamp)
	}
	if err != nil {
		return err
	}
	return r.push(key, h, change, timestamp)
}

// Append is Add for a caller that consumes every change with [Rows.At]. It drops no rows, whatever their turns.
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

// First returns the oldest row of key, or nil. Do not use it on a store on which Sweep is called.
func (r *Rows) First(key []byte) ([]byte, error) {
	h, err := r.head(key)
	if err != nil || h.turn == nil {
		return nil, err
	}
	_, row, err := r.get(key, h.first)
	return row, err
}

// At returns the row that key had after all changes up to turn, or nil if that is its current row. An empty turn is
// later than all others.
func (r *Rows) At(key, turn []byte, timestamp int64) (row []byte, _ error) {
	h, err := r.head(key)
	if err != nil || h.turn == nil {
		return nil, err
	}
	if len(turn) == 0 {
		turn = h.turn
	}
	first := h.first
	if row, err = r.dropUpTo(key, &h, turn, timestamp); err != nil || h.first == first {
		return row, err
	}
	return row, r.setHead(key, h, timestamp)
}

// dropUpTo removes the rows up to turn, and returns the next row or nil. Sweep may already have removed some.
func (r *Rows) dropUpTo(key []byte, h *head, turn []byte, timestamp int64) ([]byte, error) {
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

// Sweep scans the next part of the store, and removes the rows of all keys up to turn. It reports whether it has
// reached the end of the store.
func (r *Rows) Sweep(turn []byte) (ended bool, _ error) {
	sc := r.store.First(sweptAtOnce+1, r.next, opt.None[[]byte](), statestore.Forward)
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
