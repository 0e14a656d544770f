// SPDX-License-Identifier: Apache-2.0

package keyorder

import (
	"bytes"
	"fmt"
	"slices"
)

// MaxHeld is the maximum number of rows that a [Sorter] reads ahead.
const MaxHeld = 1 << 14

// timePrefix is the prefix of the encoding of every time before the year 10000.
var timePrefix = []byte{0, 0}

// A Sorter receives windowed keys in byte order, and returns them ordered by key and then by window. A windowed key is
// a key followed directly by its window, whose times begin with zero bytes. So in byte order, the windows of "a" and
// "a\x00" may interleave. The Sorter holds each row back until no row that sorts before it can follow.
//
// The Sorter stores only keys. The caller keeps the rest of each row under the slot number that Add returns.
type Sorter struct {
	// Rescan must be set before Take is called. It passes the store's keys that begin with prefix to the callback, in
	// the direction of the scan, and stops at the first error. It is used when [MaxHeld] rows are not enough to
	// determine the next row.
	Rescan func(prefix []byte, each func(key []byte) error) error

	windows  Windows
	backward bool
	keys     [][]byte // by slot
	held     []int    // slots, in the order in which they are returned
	free     []int
	added    []byte // the key last passed to Add
	taken    []byte // the key last returned by Take
	checked  []byte // the prefix last passed to Rescan
	ended    bool
}

// Sorter returns the sorter for a scan from first to last, or nil if the scan needs none. A nil bound is open.
func (e Encoding) Sorter(first, last []byte, backward bool) *Sorter {
	if !e.interleaved || first != nil && last != nil && bytes.Equal(withoutWindow(first, e.Suffix), withoutWindow(last, e.Suffix)) {
		return nil
	}
	return &Sorter{windows: Windows{Order: e.Order, Suffix: e.Suffix, First: first, Last: last}, backward: backward}
}

// NeedsRow reports whether Add or End must be called before Take.
func (s *Sorter) NeedsRow() bool {
	switch {
	case s.ended || len(s.held) == MaxHeld:
		return false
	case len(s.held) == 0:
		return true
	}
	next := s.keys[s.held[0]]
	key := withoutWindow(next, s.windows.Suffix)
	if s.backward { // a longer key may follow
		return bytes.HasPrefix(s.added, key)
	}
	// A shorter key may follow if this key contains zero bytes, which could be the start of the shorter key's window.
	i := bytes.Index(next, timePrefix)
	return i >= 0 && i < len(key) && bytes.HasPrefix(s.added, next[:i+len(timePrefix)])
}

// Add copies the key of the scan's next row, and returns its slot. A slot is either reused or one above the highest so
// far.
func (s *Sorter) Add(key []byte) (slot int) {
	if n := len(s.free); n > 0 {
		slot, s.free = s.free[n-1], s.free[:n-1]
	} else {
		slot, s.keys = len(s.keys), append(s.keys, nil)
	}
	s.keys[slot] = append(s.keys[slot][:0], key...)
	s.added = s.keys[slot]
	at, _ := slices.BinarySearchFunc(s.held, key, func(held int, key []byte) int { return s.compare(s.keys[held], key) })
	s.held = slices.Insert(s.held, at, slot)
	return slot
}

// End signals that the scan has no more rows.
func (s *Sorter) End() { s.ended = true }

// Take returns the next row's key and slot, which are valid until the next call of Add or Take. The key is nil at the
// end and on an error. Rows are never returned out of order, so a caller may stop at any row.
func (s *Sorter) Take() (key []byte, slot int, err error) {
	if len(s.held) == MaxHeld {
		if err := s.checkAhead(); err != nil {
			return nil, 0, err
		}
	}
	return s.take()
}

// checkAhead returns an error if this scan would later return rows out of order. To find out, it scans and sorts all
// keys that may interleave with the next key. These share its bytes up to the first timePrefix. Each such prefix is
// checked once.
func (s *Sorter) checkAhead() error {
	next := s.keys[s.held[0]]
	prefix := withoutWindow(next, s.windows.Suffix)
	if i := bytes.Index(next, timePrefix); i >= 0 {
		prefix = next[:i+len(timePrefix)]
	}
	if s.checked != nil && bytes.Equal(prefix, s.checked) {
		return nil
	}
	s.checked = bytes.Clone(prefix)
	trial := Sorter{windows: s.windows, backward: s.backward}
	err := s.Rescan(s.checked, func(key []byte) error {
		if s.windows.Has(key) {
			trial.Add(key)
		}
		return trial.dropReady()
	})
	if err != nil {
		return err
	}
	trial.End()
	return trial.dropReady()
}

// dropReady takes and discards all rows that are ready.
func (s *Sorter) dropReady() (err error) {
	for err == nil && len(s.held) > 0 && !s.NeedsRow() {
		_, _, err = s.take()
	}
	return err
}

// take is Take without checkAhead. It fails at a row that sorts before one that was already returned.
func (s *Sorter) take() (key []byte, slot int, err error) {
	if len(s.held) == 0 {
		return nil, 0, nil
	}
	slot = s.held[0]
	if key = s.keys[slot]; s.taken != nil && s.compare(key, s.taken) < 0 {
		return nil, 0, fmt.Errorf("%w: the windows of keys %q and %q are stored too far out of order, since one key is a prefix of the other",
			ErrUnordered, withoutWindow(key, s.windows.Suffix), withoutWindow(s.taken, s.windows.Suffix))
	}
	if len(s.held) == 1 {
		s.held = s.held[:0] // keeps its capacity
	} else {
		s.held = s.held[1:]
	}
	s.free, s.taken = append(s.free, slot), append(s.taken[:0], key...)
	return key, slot, nil
}

func (s *Sorter) compare(a, b []byte) int {
	if s.backward {
		a, b = b, a
	}
	return s.windows.compare(a, b)
}
