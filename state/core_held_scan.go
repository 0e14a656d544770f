// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"slices"
)

// A scan searches the open layer, each sealed one and the base, and merges what it finds. For a few rows of one key, that
// costs ten times as much as a copy from the shelf. A long scan stays with the layers, since it may end early.

const (
	mostHeld      = 256     // rows that a scan copies from the shelf, or reads for it
	mostHeldBytes = 1 << 20 // of the values that it reads
	heldRest      = 64      // scans that read nothing for the shelf, after one has met more
)

var errMany = errors.New("too many rows to read at once")

// fewRows is heldRows unless it would read many rows. It returns false if they need a scan of the layers, which then reports
// any error. upTo returns the span of the times from lo to hi.
func (s *core[V]) fewRows(key []byte, lo, hi int64, upTo func(lo, hi int64) (span, error)) ([]heldRow[V], bool) {
	h := s.shelf
	if h == nil || s.fold != nil {
		return nil, false
	}
	resting := h.scanRest > 0
	rows, end, err := s.heldRows(key, lo, hi, func(since int64) (span, error) {
		if resting {
			h.scanRest--
			return span{}, errMany
		}
		sp, err := upTo(lo, since)
		sp.few = true
		return sp, err
	})
	if errors.Is(err, errMany) && !resting {
		h.scanRest = heldRest
	}
	return rows, err == nil && end >= hi
}

// copyHeld opens a scan of an encoded key's rows from the shelf: those with a time in [from, to] and a rest up to mostRest. It
// returns nil where fewRows returns false, and for many rows.
func (s *core[V]) copyHeld(key []byte, from, to, mostRest int64, o Order, upTo func(lo, hi int64) (span, error)) *rowScan[V] {
	lo, hi, ok := s.clock.live(from, to)
	if !ok {
		return nil
	}
	rows, ok := s.fewRows(key, lo, hi, upTo)
	if !ok || len(rows) > mostHeld && rows[mostHeld].time <= hi {
		return nil
	}
	n := 0
	for n < len(rows) && rows[n].time <= hi {
		n++
	}
	rows = slices.DeleteFunc(slices.Clone(rows[:n]), func(r heldRow[V]) bool { return r.rest > mostRest })
	for i := 0; !s.flat && i < len(rows); i++ {
		if cell := rows[i].cell; cell > 0 && int(cell) <= s.young.n {
			s.young.at(cell - 1).cell.lend()
		}
	}
	if o == Backward {
		slices.Reverse(rows)
	}
	return &rowScan[V]{name: s.name, held: rows}
}

// nextHeld moves to the next row of a scan from the shelf. It returns nil at the end, and for any other scan.
func (sc *rowScan[V]) nextHeld() *heldRow[V] {
	if len(sc.held) == 0 {
		return nil
	}
	r := &sc.held[0]
	sc.held, sc.value, sc.timestamp = sc.held[1:], r.value, r.timestamp
	return r
}

// heldScan is [core.copyHeld] for a key of the store's type. It also returns the key as the scan gives it.
func (k *rowKeys[K, V]) heldScan(s *core[V], key K, from, to, mostRest int64, o Order, upTo func(lo, hi int64) (span, error)) (sc keyScan[K, V], ok bool) {
	if s.shelf == nil {
		return sc, false
	}
	encoded, err := k.encode(s, key)
	if err != nil {
		return sc, false
	}
	if sc.rows = s.copyHeld(encoded, from, to, mostRest, o, upTo); sc.rows == nil {
		return sc, false
	}
	if len(sc.rows.held) > 0 {
		sc.key, err = k.Decode(slices.Clone(encoded))
	}
	return sc, err == nil
}
