// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"
	"math"
	"sync"

	"github.com/tidwall/btree"
)

// A bag is a sorted multiset of byte strings. A clone shares its nodes with the original until one of them changes, so
// a clone and a change together cost O(log n). The nil bag is empty.
type bag struct {
	tree    *btree.BTreeG[item]
	total   int64      // of all counts
	cloning sync.Mutex // a clone marks the nodes of tree as shared, and several goroutines may hold a result
}

type item struct {
	key   []byte
	count int64 // at least 1
}

// degree keeps the nodes short that a change after a clone has to copy.
const degree = 8

func before(a, b item) bool { return bytes.Compare(a.key, b.key) < 0 }

// distinct returns the number of different keys.
func (b *bag) distinct() int {
	if b == nil {
		return 0
	}
	return b.tree.Len()
}

// size returns the sum of all counts.
func (b *bag) size() int64 {
	if b == nil {
		return 0
	}
	return b.total
}

// all yields the items in ascending order.
func (b *bag) all(yield func(item) bool) {
	if b != nil {
		b.tree.Scan(yield)
	}
}

// last returns the greatest key of a bag that is not empty.
func (b *bag) last() []byte {
	it, _ := b.tree.Max()
	return it.key
}

func (b *bag) clone() *bag {
	if b == nil {
		return nil
	}
	b.cloning.Lock()
	defer b.cloning.Unlock()
	return &bag{tree: b.tree.Copy(), total: b.total}
}

// add changes the count of key by n, and returns b, or a new bag if b is nil. It does not keep key. A count never falls
// below 0, because under at-least-once a removal may come twice.
func (b *bag) add(key []byte, n int64) *bag {
	if b == nil {
		b = &bag{tree: btree.NewBTreeGOptions(before, btree.Options{Degree: degree, NoLocks: true})}
	}
	it, known := b.tree.Get(item{key: key})
	n = max(n, -it.count)
	it.count += n
	b.total += n
	switch {
	case n == 0:
	case it.count == 0:
		b.tree.Delete(it)
	case known:
		b.tree.Set(it)
	default:
		b.tree.Set(item{bytes.Clone(key), n})
	}
	return b
}

// merge returns the bag of the items of both, at the cost of the smaller one. It may change b, but not other.
func (b *bag) merge(other *bag) *bag {
	if b.distinct() < other.distinct() {
		b, other = other.clone(), b
	}
	for it := range other.all {
		b = b.add(it.key, it.count)
	}
	return b
}

// appendTo appends of each item its count, the length of its key, and the key.
func (b *bag) appendTo(dst []byte) []byte {
	for it := range b.all {
		dst = binary.AppendUvarint(dst, uint64(it.count))
		dst = append(binary.AppendUvarint(dst, uint64(len(it.key))), it.key...)
	}
	return dst
}

// readBag reads what appendTo has written. accept checks each key, and returns the one to keep.
func readBag(src []byte, accept func(key []byte) ([]byte, error)) (b *bag, err error) {
	for len(src) > 0 {
		var count, length int64
		if count, src, err = readNumber(src); err != nil {
			return nil, err
		}
		if length, src, err = readNumber(src); err != nil {
			return nil, err
		}
		if count == 0 || count > math.MaxInt64-b.size() || length > int64(len(src)) {
			return nil, errDamaged
		}
		key, err := accept(src[:length])
		if err != nil {
			return nil, err
		}
		b, src = b.add(key, count), src[length:]
	}
	return b, nil
}
