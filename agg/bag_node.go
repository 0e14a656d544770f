// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A node is a leaf or a branch of a bag's tree. A leaf holds its items in their stored encoding, so a commit only
// copies them, and the garbage collector does not scan them. Nodes are split and removed, but never merged.
type node struct {
	from  string // a lower bound of the node's keys, above all keys of the previous node; unused in a first node
	items []byte // of a leaf
	below []node // the children of a branch; none is empty
	total int64  // the sum of all counts
	owned bool   // no clone of the bag shares items or below; valid only if all ancestors are owned too
}

// The first change after a bag is cloned copies a leaf and the branches above it, so both are kept small.
const (
	leafBytes = 384 // the maximum size of a leaf with more than one item
	fanOut    = 8
)

// cutItem returns the first item in a leaf's bytes, and the remaining bytes.
func cutItem(src []byte) (it item, rest []byte) {
	count, length, at := uint64(src[0]), uint64(src[1]), 2
	if count|length >= 0x80 {
		var n int
		count, at = binary.Uvarint(src)
		length, n = binary.Uvarint(src[at:])
		at += n
	}
	end := at + int(length)
	return item{src[at:end:end], int64(count)}, src[end:]
}

// add implements [bag.add]. It returns the change in the number of keys. The node may become too long, or empty.
func (n *node) add(key []byte, by int64) (keys int) {
	if n.below == nil {
		return n.addItem(key, by)
	}
	if !n.owned {
		n.below, n.owned = slices.Clone(n.below), true
		for i := range n.below {
			n.below[i].owned = false
		}
	}
	i := n.childFor(key)
	child := &n.below[i]
	n.total -= child.total
	keys = child.add(key, by)
	if n.total += child.total; child.total == 0 {
		n.below = slices.Delete(n.below, i, i+1)
	} else if right := child.split(); right.total > 0 {
		n.below = slices.Insert(n.below, i+1, right)
	}
	return keys
}

// childFor returns the index of the child of a branch in which key belongs.
func (n *node) childFor(key []byte) int {
	i := len(n.below) - 1
	for i > 0 && n.below[i].from > string(key) {
		i--
	}
	return i
}

// seek returns the first item whose key is not less than key.
func (n *node) seek(key []byte) (it item, ok bool) {
	if n.below != nil {
		for i := n.childFor(key); i < len(n.below) && !ok; i++ {
			it, ok = n.below[i].seek(key)
		}
	} else if from, _, _ := n.find(key); from < len(n.items) {
		it, _ = cutItem(n.items[from:])
		ok = true
	}
	return it, ok
}

// addItem is add for a leaf.
func (n *node) addItem(key []byte, by int64) (keys int) {
	from, to, was := n.find(key)
	count := max(was+by, 0)
	n.total += count - was
	var room [2 * binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(binary.AppendUvarint(room[:0], uint64(count)), uint64(len(key)))
	switch {
	case count == was:
	case count == 0:
		n.replace(from, to, nil, nil)
		return -1
	case was == 0:
		n.replace(from, to, head, key)
		return 1
	default:
		n.replace(from, to-len(key), head, nil) // key may point into the leaf
	}
	return 0
}

// find returns the byte range that the item of key has or would have in a leaf, and the item's count.
func (n *node) find(key []byte) (from, to int, count int64) {
	for left := n.items; len(left) > 0; from = len(n.items) - len(left) {
		var it item
		it, left = cutItem(left)
		switch d := bytes.Compare(it.key, key); {
		case d == 0:
			return from, len(n.items) - len(left), it.count
		case d > 0:
			return from, from, 0
		}
	}
	return from, from, 0
}

// replace replaces a leaf's bytes [from, to) with head and key.
func (n *node) replace(from, to int, head, key []byte) {
	old, end := n.items, from+len(head)+len(key)
	length := end + len(old) - to
	if !n.owned || length > cap(old) {
		n.items, n.owned = append(slices.Grow([]byte(nil), length), old[:from]...), true
	} else if end == to {
		old = old[:to] // the rest stays
	}
	n.items = n.items[:length]
	copy(n.items[end:], old[to:])
	copy(n.items[from+copy(n.items[from:end], head):], key)
}

// split cuts off and returns the second half of a node that is too long. Otherwise it returns an empty node.
func (n *node) split() (right node) {
	switch {
	case !n.owned:
		return right
	case len(n.below) > fanOut:
		half := len(n.below) / 2
		right.from, right.below = n.below[half].from, slices.Clone(n.below[half:])
		n.below = slices.Delete(n.below, half, len(n.below))
		for i := range right.below {
			right.total += right.below[i].total
		}
	case len(n.items) > leafBytes:
		right = n.splitItems()
	}
	n.total, right.owned = n.total-right.total, true
	return right
}

func (n *node) splitItems() (right node) {
	last, rest := cutItem(n.items)
	for kept := last.count; len(rest) > 0; kept += last.count {
		it, behind := cutItem(rest)
		if len(rest) <= len(n.items)/2 || len(behind) == 0 {
			right = node{from: between(last.key, it.key), items: bytes.Clone(rest), total: n.total - kept}
			n.items = bytes.Clone(n.items[:len(n.items)-len(rest)])
			break
		}
		last, rest = it, behind
	}
	return right
}

// between returns the shortest key that is greater than low, and not greater than high.
func between(low, high []byte) string { return string(high[:keysort.Alike(low, high)+1]) }

func (n *node) each(yield func(item) bool) bool {
	for left := n.items; len(left) > 0; {
		var it item
		if it, left = cutItem(left); !yield(it) {
			return false
		}
	}
	for i := range n.below {
		if !n.below[i].each(yield) {
			return false
		}
	}
	return true
}

func (n *node) nth(index int64) []byte {
	for i := range n.below {
		if index < n.below[i].total {
			return n.below[i].nth(index)
		}
		index -= n.below[i].total
	}
	for left := n.items; ; {
		var it item
		if it, left = cutItem(left); index < it.count {
			return it.key
		}
		index -= it.count
	}
}

func (n *node) bytes() int {
	size := len(n.items)
	for i := range n.below {
		size += n.below[i].bytes()
	}
	return size
}

func (n *node) appendTo(dst []byte) []byte {
	for i := range n.below {
		dst = n.below[i].appendTo(dst)
	}
	return append(dst, n.items...)
}
