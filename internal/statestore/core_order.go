// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A dirtyOrder provides a store's dirty keys in key order, for scans. A key is dirty if it has changed since the last
// [Core.Seal]. Inserting a key into a tree costs much more than checking it in a linear search, so keys enter the tree
// only after they have been searched often.
type dirtyOrder struct {
	tree     *keyTree     // nil: it has no keys
	prefix   commonPrefix // of most keys in the tree
	sorted   int          // the dirty keys before this position are in the tree
	searched int          // comparisons that linear searches have made with the keys outside the tree
	found    []dirtyKey   // of the last scan; the next one uses its memory
}

// searchesPerSort is about how many checks of a key cost as much as inserting it into the tree.
const searchesPerSort = 16

// If a tree exists and at most fewUnsorted keys are outside it, a scan inserts them without waiting for more searches.
const fewUnsorted = 4

// dirtyKey is a dirty key, with its position in core.dirty or in core.journal.
type dirtyKey struct {
	key  []byte
	pos  int
	head uint64 // a number that decides most comparisons; set only in the tree
}

// inTree returns a key in the form that the tree stores.
func (o *dirtyOrder) inTree(key []byte, pos int) dirtyKey {
	return dirtyKey{key, pos, o.prefix.head(key)}
}

// eachUnsorted calls fn for the dirty keys that are not in the tree.
func (s *core) eachUnsorted(fn func(dirtyKey)) {
	for pos := s.order.sorted; pos < len(s.dirty); pos++ {
		if e := s.young.at(s.dirty[pos]); e.state&cellFree == 0 {
			fn(dirtyKey{key: s.young.key(e), pos: pos})
		}
	}
	for pos := s.order.sorted; pos < s.journal.len(); pos++ {
		fn(dirtyKey{key: s.journal.rows.key(pos), pos: pos})
	}
}

// sortDirty inserts all dirty keys into the tree. It sorts them first, so that the insertions need few comparisons.
func (s *core) sortDirty() {
	o := &s.order
	scratch := keysort.NewScratch()
	defer scratch.Free()
	items := scratch.For(s.changed() - o.sorted)
	s.eachUnsorted(func(d dirtyKey) { items = append(items, keysort.Item{Index: uint32(d.pos)}) })
	key := func(pos uint32) []byte { return s.young.key(s.young.at(s.dirty[pos])) }
	if s.journal.len() > 0 {
		key = func(pos uint32) []byte { return s.journal.rows.key(int(pos)) }
	}
	if items = keysort.Sort(items, key); o.tree == nil {
		o.tree = newKeyTree(usualDegree)
		if len(items) > 0 {
			first := key(items[0].Index)
			o.prefix = first[:min(keysort.Alike(first, key(items[len(items)-1].Index)), s.shared)]
		}
	}
	for _, it := range items {
		o.tree.load(o.inTree(key(it.Index), int(it.Index)))
	}
	o.sorted, o.searched = s.changed(), 0
}

// dirtyKeys returns the dirty keys in r, in scan order. The result is valid until the next call of dirtyKeys. It may
// omit the keys after the first sp.maxRows rows.
func (s *core) dirtyKeys(r keyRange, sp *span, order Order) []dirtyKey {
	o, whole := &s.order, r
	unsorted := s.changed() - o.sorted
	if o.searched += unsorted; o.searched > searchesPerSort*unsorted {
		s.sortDirty()
	} else if o.tree != nil && unsorted <= fewUnsorted {
		s.eachUnsorted(func(d dirtyKey) { o.tree.set(o.inTree(d.key, d.pos)) })
		o.sorted, o.searched = s.changed(), 0
	}
	keys := o.found[:0]
	if o.tree != nil {
		keys, r = s.sortedKeys(r, sp, order)
	}
	sorted := len(keys)
	s.eachUnsorted(func(d dirtyKey) {
		if r.has(d.key) {
			keys = append(keys, d)
		}
	})
	switch found := len(keys) - sorted; {
	case sp.maxRows > 0 && found > max(sp.maxRows, unsorted/4), // the tree avoids copying keys that the scan does not reach
		found > 0 && sorted > 4*unsorted: // inserting the new keys costs less than sorting all keys again
		s.sortDirty()
		keys, _ = s.sortedKeys(whole, sp, order)
	case found > 0:
		o.searched += found * searchesPerSort / 4 // sorting the keys that were found counts toward the cost of searching
		slices.SortFunc(keys, func(a, b dirtyKey) int { return bytes.Compare(a.key, b.key) })
		if order == Backward {
			slices.Reverse(keys)
		}
	}
	return keys
}

// sortedKeys is like dirtyKeys, but returns only keys that are in the tree. It also returns the part of r that the scan
// can reach before it has sp.maxRows rows.
func (s *core) sortedKeys(r keyRange, sp *span, order Order) ([]dirtyKey, keyRange) {
	keys, rows := s.order.found[:0], 0
	take := func(d dirtyKey) bool {
		if !r.has(d.key) {
			return order == Backward && bytes.Equal(d.key, r.upper)
		}
		keys = append(keys, d)
		if sp.maxRows > 0 && (s.journal.len() > 0 || s.young.at(s.dirty[d.pos]).OK) && (sp.accept == nil || sp.accept(d.key)) {
			rows++
		}
		return rows == 0 || rows < sp.maxRows
	}
	first := r.lower
	if order == Backward {
		first = r.upper
	}
	s.order.tree.walk(s.order.inTree(first, 0), order, take)
	switch {
	case rows == 0 || rows < sp.maxRows:
	case order == Forward:
		r.upper = keys[len(keys)-1].key
	default:
		r.lower = keys[len(keys)-1].key
	}
	return keys, r
}
