// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"
)

// A cursor reads one source of a scan: records of a layer, or the base.
type cursor struct {
	key []byte // valid until the merge moves on
	age int    // of two with one key, the lower counts

	layer   *records // nil for the base
	at, end int      // positions in the layer: at moves toward end, and never reaches it
	base    Iterator // nil for a layer
}

// next moves to the next entry, and reports whether there is one.
func (c *cursor) next() (bool, error) {
	if c.layer == nil {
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
		return false, nil
	}
	c.key = c.layer.key(c.at)
	return true, nil
}

func (c *cursor) removed() bool { return c.layer != nil && c.layer.recs[c.at].vlen == tombstone }

// body returns timestamp and value of a key that is not removed, valid until the merge moves on.
func (c *cursor) body() []byte {
	if c.layer == nil {
		return c.base.Value()
	}
	body, _ := c.layer.body(c.at)
	return body
}

// A merge reads several sources as one. If several have a key, the one added first counts. Removed keys are skipped.
type merge struct {
	cursors []cursor // those not at their end; once begun, in the order of their keys and ages
	base    Iterator // to be closed
	order   Order
	begun   bool
	removed int // keys that were skipped
	err     error
}

// addLayer adds the records [lo, hi) of a layer. At most more sources follow.
func (m *merge) addLayer(l *records, lo, hi, more int) {
	if m.cursors == nil {
		m.cursors = make([]cursor, 0, min(1+more, usualSources))
	}
	c := cursor{age: len(m.cursors), layer: l, at: lo - 1, end: hi}
	if m.order == Backward {
		c.at, c.end = c.end, c.at
	}
	m.cursors = append(m.cursors, c)
}

// usualSources is how many layers and bases have a part in most short scans.
const usualSources = 4

// stack adds the layers, which are given oldest first, and the base, which may be nil.
func (m *merge) stack(layers []*Layer, base Base, r keyRange) error {
	if base != nil {
		it, err := base.Iterate(r.lower, r.upper, m.order)
		if err != nil {
			return err
		}
		m.base = it
	}
	for i, l := range slices.Backward(layers) {
		l = l.inOrder()
		if lo, hi := l.within(r.lower, r.upper); lo < hi {
			m.addLayer(&l.records, lo, hi, i+1)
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

// move takes a cursor to its next entry, and to its place among those behind it.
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
