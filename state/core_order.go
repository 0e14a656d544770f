// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"slices"

	"github.com/tidwall/btree"

	"github.com/millrace/millrace/internal/keysort"
)

// A dirtyOrder gives scans the keys of the open layer in order. A key costs much more in a tree than in a search of the
// list, so keys get into the tree only once they have been searched often.
type dirtyOrder struct {
	tree     *btree.BTreeG[dirtyKey] // nil: it has no keys
	sorted   int                     // changes before this position are in the tree
	searched int                     // how often the others were looked at, all together
}

// searchesPerSort is about how many looks at a key cost as much as its place in the tree.
const searchesPerSort = 16

// dirtyKey is a key of the open layer, with its position in core.dirty or in the journal.
type dirtyKey struct {
	key []byte
	pos int
}

func lessKey(a, b dirtyKey) bool { return bytes.Compare(a.key, b.key) < 0 }

// eachUnsorted calls fn for the dirty keys that are not in the tree.
func (s *core[V]) eachUnsorted(fn func(dirtyKey)) {
	for pos := s.order.sorted; pos < len(s.dirty); pos++ {
		if e := s.young.at(s.dirty[pos]); e.cell.state&cellFree == 0 {
			fn(dirtyKey{s.young.key(e), pos})
		}
	}
	for pos := s.order.sorted; pos < s.journal.len(); pos++ {
		fn(dirtyKey{s.journal.rows.key(pos), pos})
	}
}

// sortDirty puts all dirty keys into the tree. In their order, that takes few comparisons.
func (s *core[V]) sortDirty() {
	o := &s.order
	if o.tree == nil {
		o.tree = btree.NewBTreeGOptions(lessKey, btree.Options{NoLocks: true})
	}
	room := keysort.NewRoom()
	defer room.Free()
	items := room.For(s.changed() - o.sorted)
	s.eachUnsorted(func(d dirtyKey) { items = append(items, keysort.Item{Index: uint32(d.pos)}) })
	key := func(pos uint32) []byte { return s.young.key(s.young.at(s.dirty[pos])) }
	if s.journal.len() > 0 {
		key = func(pos uint32) []byte { return s.journal.rows.key(int(pos)) }
	}
	for _, it := range keysort.Sort(items, key) {
		o.tree.Load(dirtyKey{key(it.Index), int(it.Index)})
	}
	o.sorted, o.searched = s.changed(), 0
}

// dirtyKeys returns the dirty keys of r in the order of a scan. With sp.most it may leave out keys after so many rows.
func (s *core[V]) dirtyKeys(r keyRange, sp *span, order Order) []dirtyKey {
	o, whole := &s.order, r
	unsorted := s.changed() - o.sorted
	if o.searched += unsorted; o.searched > searchesPerSort*unsorted {
		s.sortDirty()
	}
	var keys []dirtyKey
	if o.tree != nil {
		keys, r = s.sortedKeys(r, sp, order)
	}
	inTree := len(keys)
	s.eachUnsorted(func(d dirtyKey) {
		if r.has(d.key) {
			keys = append(keys, d)
		}
	})
	switch found := len(keys) - inTree; {
	case sp.most > 0 && found > max(sp.most, unsorted/4): // the tree spares copies of those that the scan does not reach
		s.sortDirty()
		keys, _ = s.sortedKeys(whole, sp, order)
	case found > 0:
		o.searched += found * searchesPerSort / 4 // sorting them is part of the cost
		slices.SortFunc(keys, func(a, b dirtyKey) int { return bytes.Compare(a.key, b.key) })
		if order == Backward {
			slices.Reverse(keys)
		}
	}
	return keys
}

// sortedKeys is dirtyKeys for those in the tree. It also returns the part of r that the scan can reach.
func (s *core[V]) sortedKeys(r keyRange, sp *span, order Order) (keys []dirtyKey, reached keyRange) {
	rows := 0
	take := func(d dirtyKey) bool {
		if !r.has(d.key) {
			return order == Backward && bytes.Equal(d.key, r.upper)
		}
		keys = append(keys, d)
		if sp.most > 0 && s.young.at(s.dirty[d.pos]).cell.OK && (sp.accept == nil || sp.accept(d.key)) {
			rows++
		}
		return rows == 0 || rows < sp.most
	}
	switch tree := s.order.tree; {
	case order == Forward:
		tree.Ascend(dirtyKey{key: r.lower}, take)
	case r.upper == nil:
		tree.Reverse(take)
	default:
		tree.Descend(dirtyKey{key: r.upper}, take)
	}
	switch {
	case rows == 0 || rows < sp.most:
	case order == Forward:
		r.upper = keys[len(keys)-1].key
	default:
		r.lower = keys[len(keys)-1].key
	}
	return keys, r
}

// snapshot copies the open layer's changes in r, a range of sp.
func (s *core[V]) snapshot(r keyRange, sp *span, o Order) []openItem[V] {
	if sp.unchanged {
		return nil
	}
	keys := s.dirtyKeys(r, sp, o)
	items := make([]openItem[V], len(keys))
	size := 0
	for _, d := range keys {
		size += len(d.key)
	}
	copies := make([]byte, 0, size) // Seal reuses the memory of keys
	for i, d := range keys {
		copies = append(copies, d.key...)
		key := slices.Clip(copies[len(copies)-len(d.key):])
		if j := &s.journal; j.len() > 0 {
			items[i] = openItem[V]{key, j.values[d.pos], j.rows.stamp(d.pos), true}
			continue
		}
		c := &s.young.at(s.dirty[d.pos]).cell
		items[i] = openItem[V]{key, c.lend(), c.Timestamp, c.OK}
	}
	return items
}

// openItem is an entry of the open layer, copied when a scan began.
type openItem[V any] struct {
	k         []byte
	value     V
	timestamp int64
	ok        bool
}

// openCursor reads copied entries of the open layer, in the order of the scan.
type openCursor[V any] struct {
	items []openItem[V]
	at    int
}

func (c *openCursor[V]) next() (bool, error)  { c.at++; return c.at < len(c.items), nil }
func (c *openCursor[V]) key() []byte          { return c.items[c.at].k }
func (c *openCursor[V]) body() ([]byte, bool) { return nil, c.items[c.at].ok }
func (c *openCursor[V]) close() error         { return nil }
