// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"math"
	"slices"
	"sync/atomic"
)

// A bag is a sorted multiset of byte strings. A clone shares its nodes with the original until one of them changes, so
// a clone and a change together cost O(log n). The nil bag is empty.
type bag struct {
	root   node
	keys   int
	frozen atomic.Bool // the bag was cloned, so a change must create a new bag; atomic because goroutines share bags
}

type item struct {
	key   []byte // valid until the bag changes
	count int64  // at least 1
}

// distinct returns the number of different keys.
func (b *bag) distinct() int {
	if b == nil {
		return 0
	}
	return b.keys
}

// size returns the sum of all counts.
func (b *bag) size() int64 {
	if b == nil {
		return 0
	}
	return b.root.total
}

// all yields the items in ascending order.
func (b *bag) all(yield func(item) bool) {
	if b != nil {
		b.root.each(yield)
	}
}

// nth returns the key at an index in sorted order, counting repeated keys. The index must be less than b.size().
func (b *bag) nth(index int64) []byte { return b.root.nth(index) }

// withPrefix returns the first item whose key begins with prefix.
func (b *bag) withPrefix(prefix []byte) (it item, ok bool) {
	if b != nil {
		it, ok = b.root.seek(prefix)
	}
	return it, ok && bytes.HasPrefix(it.key, prefix)
}

// last returns the greatest key of a bag that is not empty.
func (b *bag) last() []byte { return b.nth(b.size() - 1) }

func (b *bag) clone() *bag {
	if b != nil && !b.frozen.Load() {
		b.frozen.Store(true)
	}
	return b
}

// add changes the count of key by n, and returns b or a new bag. It does not retain key. A count never falls below 0,
// because under at-least-once a removal may be repeated.
func (b *bag) add(key []byte, n int64) *bag {
	switch {
	case b == nil:
		b = new(bag)
	case b.frozen.Load():
		b = &bag{root: b.root, keys: b.keys}
		b.root.owned = false
	}
	b.keys += b.root.add(key, n)
	if right := b.root.split(); right.total > 0 {
		b.root = node{below: []node{b.root, right}, total: b.root.total + right.total, owned: true}
	}
	for len(b.root.below) == 1 {
		b.root = b.root.below[0]
	}
	return b
}

// passesPerAdd is the cost of one call of add, measured in items that a sequential merge copies in the same time.
const passesPerAdd = 12

// merge returns the union of two bags, in time proportional to the smaller one. It may modify b, but not other.
func (b *bag) merge(other *bag) *bag {
	if b.distinct() < other.distinct() {
		b, other = other.clone(), b
	}
	if other.distinct() > 1 && other.distinct()*passesPerAdd > b.distinct() {
		s := newScratch()
		defer s.free()
		first := b.appendTo(s.bytes)
		both := other.appendTo(first)
		s.bytes = appendMerged(both, both[:len(first)], both[len(first):])
		return bagOf(s.bytes[len(both):])
	}
	for it := range other.all {
		b = b.add(it.key, it.count)
	}
	return b
}

// appendTo appends each item as its count, the length of its key, and the key.
func (b *bag) appendTo(dst []byte) []byte {
	if b == nil {
		return dst
	}
	return b.root.appendTo(slices.Grow(dst, b.root.bytes()))
}

// readBag decodes the output of appendTo. The function accept checks each key, and returns the key to store.
func readBag(src []byte, accept func(key []byte) ([]byte, error)) (b *bag, err error) {
	sorted := newScratch() // collects the items while they are in order; keys that accept changes may not be
	defer sorted.free()
	var last []byte
	var total int64
	for len(src) > 0 {
		var count, length int64
		if count, src, err = readNumber(src); err != nil {
			return nil, err
		}
		if length, src, err = readNumber(src); err != nil {
			return nil, err
		}
		if count == 0 || count > math.MaxInt64-total || length > int64(len(src)) {
			return nil, errDamaged
		}
		key, err := accept(src[:length])
		if err != nil {
			return nil, err
		}
		src, total = src[length:], total+count
		if b == nil && (len(sorted.bytes) == 0 || bytes.Compare(last, key) < 0) {
			sorted.bytes = appendItem(sorted.bytes, item{key, count})
			last = sorted.bytes[len(sorted.bytes)-len(key):]
			continue
		}
		if b == nil {
			b = bagOf(sorted.bytes)
		}
		b = b.add(key, count)
	}
	if b == nil && total > 0 {
		b = bagOf(sorted.bytes)
	}
	return b, nil
}
