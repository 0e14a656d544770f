// SPDX-License-Identifier: Apache-2.0

package keyorder

import (
	"bytes"
	"fmt"
	"slices"
)

// MaxHeld is how many rows a [Sorter] reads ahead at most.
const MaxHeld = 1 << 14

// timePrefix begins the encoding of every time before the year 10000.
var timePrefix = []byte{0, 0}

// A Sorter takes windowed keys in the order of their bytes, and returns them by key and then window. The two orders differ
// where one key continues another with zero bytes, so it holds a row back until no such key can follow.
//
// The caller keeps the rest of each row, in the slot that Add returns.
type Sorter struct {
	// Rescan must be set before Take. It calls each, until that fails, with the store's keys that begin with a prefix, in
	// the direction of the scan. It is used where [MaxHeld] rows do not show which one is next.
	Rescan func(prefix []byte, each func(key []byte) error) error

	windows  Windows
	backward bool
	keys     [][]byte // by slot
	held     []int    // slots, in the order in which they are returned
	free     []int
	added    []byte // the last key of Add
	taken    []byte // the last key of Take
	checked  []byte // the last prefix of Rescan
	ended    bool
}

// Sorter returns the sorter for a scan from first to last, or nil if the scan needs none. Nil leaves an end open.
func (e Encoding) Sorter(first, last []byte, backward bool) *Sorter {
	if !e.interleaved || first != nil && last != nil && bytes.Equal(stem(first, e.Suffix), stem(last, e.Suffix)) {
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
	key := stem(next, s.windows.Suffix)
	if s.backward { // a longer key may follow
		return bytes.HasPrefix(s.added, key)
	}
	// A shorter key may follow, with its window where this one has zeros.
	i := bytes.Index(next, timePrefix)
	return i >= 0 && i < len(key) && bytes.HasPrefix(s.added, next[:i+len(timePrefix)])
}

// Add copies the key of the scan's next row. A slot that was not returned before is one above the highest so far.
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

// End notes that the scan has no more rows.
func (s *Sorter) End() { s.ended = true }

// Take returns the next row's key and slot, which are valid until the next call of Add or Take. The key is nil at the end, and
// with an error. No row is returned before one that precedes it, so a caller may stop at any row.
func (s *Sorter) Take() (key []byte, slot int, err error) {
	if len(s.held) == MaxHeld {
		if err := s.checkAhead(); err != nil {
			return nil, 0, err
		}
	}
	return s.take()
}

// checkAhead sorts the keys that may mix with the next one in a second scan, once, and fails where this scan would.
// They all have the same bytes up to their first timePrefix.
func (s *Sorter) checkAhead() error {
	next := s.keys[s.held[0]]
	prefix := stem(next, s.windows.Suffix)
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

// dropReady takes all rows that need no further one.
func (s *Sorter) dropReady() (err error) {
	for err == nil && len(s.held) > 0 && !s.NeedsRow() {
		_, _, err = s.take()
	}
	return err
}

// take is Take without a look ahead. It fails at a row that belongs before one that was returned already.
func (s *Sorter) take() (key []byte, slot int, err error) {
	if len(s.held) == 0 {
		return nil, 0, nil
	}
	slot = s.held[0]
	if key = s.keys[slot]; s.taken != nil && s.compare(key, s.taken) < 0 {
		return nil, 0, fmt.Errorf("%w: the windows of keys %q and %q are stored too far out of order, since one key continues the other",
			ErrUnordered, stem(key, s.windows.Suffix), stem(s.taken, s.windows.Suffix))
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
