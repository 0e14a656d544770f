// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// placeEnd is the length of the start and seq that end a place.
const placeEnd = 8 + 4

// mergedWindows turns a scan of slices into a scan of their windows. It works on one key and half a window's length of
// starts at a time.
type mergedWindows struct {
	RawRows  // the slices
	view     RawView
	from, to int64 // the starts of the wanted windows
	backward bool

	ahead   bool // RawRows is at a slice that is not in held yet
	key     []byte
	next    int64 // the key's windows before this start, in the order of the scan, are done
	held    []heldRow
	stack   *sliceStack
	decoded slab.Ref

	results []heldRow // the current one first
	place   []byte
	err     error
}

// A heldRow is a slice or a window with its encoded value.
type heldRow struct {
	slice
	value     []byte
	timestamp int64
}

// windowsOf returns the windows from from to to, given all slices that count for them.
func (v RawView) windowsOf(rows RawRows, from, to int64, o Order) RawRows {
	return &mergedWindows{
		RawRows: rows, view: v, from: from, to: to, backward: o == Backward,
		ahead: rows.Next(), stack: newSliceStack(v.slicing), decoded: v.slicing.values.slab.New(),
	}
}

func (m *mergedWindows) Next() bool {
	if len(m.results) > 0 {
		m.results = m.results[1:]
	}
	for len(m.results) == 0 && m.Err() == nil && (m.ahead || len(m.held) > 0) {
		m.err = m.view.failed(m.fill())
	}
	if m.err != nil {
		_ = m.Close() // the first failure is reported
	}
	if len(m.results) == 0 || m.Err() != nil {
		return false
	}
	m.place = binary.BigEndian.AppendUint32(keyenc.AppendTime(append(m.place[:0], m.key...), m.results[0].last), 0)
	return true
}

func (m *mergedWindows) Place() []byte    { return m.place }
func (m *mergedWindows) Value() []byte    { return m.results[0].value }
func (m *mergedWindows) Timestamp() int64 { return m.results[0].timestamp }

func (m *mergedWindows) Err() error {
	if m.err != nil {
		return m.err
	}
	return m.RawRows.Err()
}

// peek returns the escaped key and the slice that the scan of slices is at.
func (m *mergedWindows) peek() (key []byte, r slice) {
	place := m.RawRows.Place()
	n := len(place) - placeEnd
	return place[:n], slice{keyenc.Time(place[n:]), binary.BigEndian.Uint32(place[n+8:])}
}

// hold takes the next slices of m.key from the scan, while they start in [lo, hi].
func (m *mergedWindows) hold(lo, hi int64) {
	for ; m.ahead; m.ahead = m.RawRows.Next() {
		key, r := m.peek()
		if r.last < lo || r.last > hi || !bytes.Equal(key, m.key) {
			return
		}
		m.held = append(m.held, heldRow{r, bytes.Clone(m.RawRows.Value()), m.RawRows.Timestamp()})
	}
}

// fill sets m.results to the next windows. There may be none.
func (m *mergedWindows) fill() error {
	c := m.view.slicing
	if len(m.held) == 0 {
		if len(m.RawRows.Place()) < placeEnd {
			return fmt.Errorf("row %x: %w", m.RawRows.Place(), ErrDamaged)
		}
		key, r := m.peek()
		if !bytes.Equal(key, m.key) {
			if m.key, m.next = bytes.Clone(key), m.from; m.backward {
				m.next = m.to
			}
		}
		m.hold(r.last, r.last)
	}
	var lo, hi int64
	if m.backward {
		hi = min(m.next, m.held[0].last)
		lo = max(hi-c.ahead(), m.from)
		m.next = lo - 1
	} else {
		lo = max(m.next, c.firstFor(m.held[0].last))
		hi = min(lo+c.ahead(), m.to)
		m.next = hi + 1
	}
	var err error
	if lo <= hi {
		m.hold(lo, c.lastFor(hi))
		err = m.merge(lo, hi)
	}
	m.held = slices.DeleteFunc(m.held, func(r heldRow) bool {
		if m.backward {
			return lo > hi || c.first(r.slice) > m.next
		}
		return lo > hi || r.last < m.next
	})
	return err
}

// merge sets m.results to the windows that start in [lo, hi].
func (m *mergedWindows) merge(lo, hi int64) error {
	st, values := m.stack, m.view.slicing.values
	decode := func(r heldRow) error { return valueError(values.decode(values.slab.Pointer(m.decoded), r.value)) }
	later := map[slice]heldRow{}
	st.reset(hi)
	for i := range m.held {
		if !m.backward {
			i = len(m.held) - 1 - i
		}
		switch r := m.held[i]; {
		case r.last < lo:
		case !st.begun(r.slice, lo):
			later[r.slice] = r
		default:
			if err := decode(r); err != nil {
				return err
			}
			st.add(r.slice, m.decoded, r.timestamp)
		}
	}
	st.loaded()
	read := func(r slice) (slab.Ref, int64, bool, error) {
		return m.decoded, later[r].timestamp, true, decode(later[r])
	}
	err := st.each(lo, hi, read, func(start int64, v slab.Ref, timestamp int64, failed error) error {
		if failed != nil {
			return failed
		}
		value, err := values.append([]byte{}, v)
		m.results = append(m.results, heldRow{slice{last: start}, value, timestamp})
		return err
	})
	if m.backward {
		slices.Reverse(m.results)
	}
	return err
}
