// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"
)

// A cursor reads one source of a scan: the records of a write buffer, or the backing store.
type cursor struct {
	key []byte // valid until the merge moves on
	age int    // if two cursors have the same key, the lower age wins

	buffer  *records  // nil for the backing store
	at, end int       // positions in the buffer: at moves toward end, which is exclusive
	base    Iterator  // nil for a write buffer
	pages   *snapshot // if not nil, buffer is its current page
}

// next moves to the next entry, and reports whether there is one.
func (c *cursor) next() (bool, error) {
	if c.buffer == nil {
		if !c.base.Next() {
			return false, c.base.Err()
		}
		c.key = c.base.Key()
		return true, nil
	}
	if c.at < c.end {
		c.at++
	} else {
		c.at--
	}
	if c.at == c.end {
		if c.pages == nil || !c.pages.turn() {
			return false, nil
		}
		if c.at, c.end = 0, len(c.buffer.recs); c.pages.order == Backward {
			c.at, c.end = c.end-1, -1
		}
	}
	c.key = c.buffer.key(c.at)
	return true, nil
}

func (c *cursor) removed() bool { return c.buffer != nil && c.buffer.recs[c.at].vlen == tombstone }

// body returns the timestamp and value of a key that is not deleted, valid until the merge advances.
func (c *cursor) body() []byte {
	if c.buffer == nil {
		return c.base.Value()
	}
	body, _ := c.buffer.body(c.at)
	return body
}

// A merge reads several sorted sources as one. If several have a key, the source added first wins. Deleted keys are
// skipped.
type merge struct {
	cursors []cursor // the unfinished cursors; once begun, sorted by key and age
	base    Iterator // to be closed
	order   Order
	begun   bool
	removed int // number of deleted keys skipped
	err     error
}

// addBuffer adds the records [lo, hi) of a buffer. The last argument is an upper bound on the number of sources still
// to be added.
func (m *merge) addBuffer(l *records, lo, hi, more int) {
	if m.cursors == nil {
		m.cursors = make([]cursor, 0, min(1+more, usualSources))
	}
	c := cursor{age: len(m.cursors), buffer: l, at: lo - 1, end: hi}
	if m.order == Backward {
		c.at, c.end = c.end, c.at
	}
	m.cursors = append(m.cursors, c)
}

// usualSources is the number of sources that suffices for most short scans.
const usualSources = 4

// stack adds the write buffers and the backing store as sources. The buffers are given oldest first, and the backing
// store may be nil.
func (m *merge) stack(buffers []*WriteBuffer, base BackingStore, r keyRange) error {
	if base != nil {
		it, err := base.Iterate(r.lower, r.upper, m.order)
		if err != nil {
			return err
		}
		m.base = it
	}
	for i, l := range slices.Backward(buffers) {
		l = l.inOrder()
		if lo, hi := l.within(r.lower, r.upper); lo < hi {
			m.addBuffer(&l.records, lo, hi, i+1)
		}
	}
	if m.base != nil {
		m.cursors = append(m.cursors, cursor{age: len(m.cursors), base: m.base})
	}
	return nil
}

// next returns the cursor at the next entry, valid until the next call, or nil at the end and after an error.
func (m *merge) next() *cursor {
	for m.err == nil {
		if !m.begun {
			m.begun = true
			for i := range slices.Backward(m.cursors) {
				m.move(i)
			}
		} else if len(m.cursors) > 0 {
			for len(m.cursors) > 1 && bytes.Equal(m.cursors[1].key, m.cursors[0].key) {
				m.move(1)
			}
			m.move(0)
		}
		if m.err != nil || len(m.cursors) == 0 {
			break
		}
		if c := &m.cursors[0]; !c.removed() {
			return c
		}
		m.removed++
	}
	return nil
}

// move advances cursor i, and restores the order of the cursors from i on.
func (m *merge) move(i int) {
	cs := m.cursors[i:]
	if ok, err := cs[0].next(); !ok {
		if m.cursors = slices.Delete(m.cursors, i, i+1); m.err == nil {
			m.err = err
		}
		return
	}
	to := 0
	for to+1 < len(cs) && m.before(&cs[to+1], &cs[0]) {
		to++
	}
	if to > 0 {
		moved := cs[0]
		copy(cs[:to], cs[1:])
		cs[to] = moved
	}
}

func (m *merge) before(a, b *cursor) bool {
	if d := bytes.Compare(a.key, b.key); d != 0 {
		return d < 0 == (m.order == Forward)
	}
	return a.age < b.age
}

func (m *merge) close() (err error) {
	if m.base != nil {
		err = m.base.Close()
	}
	m.base, m.cursors, m.begun = nil, nil, true
	return err
}
