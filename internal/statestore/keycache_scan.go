// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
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
func (s *core) fewRows(key []byte, lo, hi int64, upTo func(lo, hi int64) (span, error)) (rowList, bool) {
	h := s.shelf
	if h == nil || s.fold != nil {
		return rowList{}, false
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
func (s *core) copyHeld(key []byte, from, to, mostRest int64, o Order, upTo func(lo, hi int64) (span, error)) *rowScan {
	if s.shelf == nil || s.ensureClock() != nil {
		return nil
	}
	lo, hi, ok := s.clock.live(from, to)
	if !ok {
		return nil
	}
	rows, ok := s.fewRows(key, lo, hi, upTo)
	if !ok || rows.Len() > mostHeld && rows.at(mostHeld).time <= hi {
		return nil
	}
	rows = rows.until(hi)
	held := s.newRows()
	held.Grow(rows.Len())
	for i := range rows.Len() {
		if o == Backward {
			i = rows.Len() - 1 - i
		}
		r := rows.at(i)
		if r.rest > mostRest {
			continue
		}
		if held.Append(rows.At(i)); !s.flat && r.cell > 0 && int(r.cell) <= s.young.n {
			s.young.at(r.cell - 1).lend()
		}
	}
	return &rowScan{name: s.name, key: bytes.Clone(key), held: held}
}

// nextHeld moves to the next row of a scan from the shelf. It returns nil at the end, and for any other scan.
func (sc *rowScan) nextHeld() *heldRow {
	if sc.held.Len() == 0 {
		return nil
	}
	r := sc.held.at(0)
	sc.held, sc.value, sc.timestamp = sc.held.from(1), r.value(), r.timestamp
	return r
}
