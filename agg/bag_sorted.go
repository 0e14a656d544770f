// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// A bag is a sorted multiset, stored as a tree (see bag.go). The functions here work on its items in sorted order, in
// the encoding of [bag.appendTo]. They build the tree in one pass, which is faster than calling add for each item.

func appendItem(dst []byte, it item) []byte {
	return append(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(it.count)), uint64(len(it.key))), it.key...)
}

// appendMerged appends the sorted items of both a and b.
func appendMerged(dst, a, b []byte) []byte {
	for len(a) > 0 && len(b) > 0 {
		x, behindX := cutItem(a)
		y, behindY := cutItem(b)
		switch d := bytes.Compare(x.key, y.key); {
		case d < 0:
			dst, a = append(dst, a[:len(a)-len(behindX)]...), behindX
		case d > 0:
			dst, b = append(dst, b[:len(b)-len(behindY)]...), behindY
		default:
			dst, a, b = appendItem(dst, item{x.key, x.count + y.count}), behindX, behindY
		}
	}
	return append(append(dst, a...), b...)
}

// bagOf builds a bag from sorted items. It does not retain them.
func bagOf(sorted []byte) *bag {
	b := new(bag)
	if len(sorted) <= leafBytes {
		b.root, _ = b.cutLeaf(sorted, leafBytes, nil)
		return b
	}
	const filled = leafBytes * 3 / 4 // leaves room, so that the next additions split no leaf
	nodes := make([]node, 0, len(sorted)/filled+2)
	for last := []byte(nil); len(sorted) > 0; {
		var leaf node
		leaf, last = b.cutLeaf(sorted, filled, last)
		nodes, sorted = append(nodes, leaf), sorted[len(leaf.items):]
	}
	for len(nodes) > 1 {
		nodes = branchesOver(nodes)
	}
	b.root = nodes[0]
	return b
}

// cutLeaf makes a leaf of the first items, adds their number to b.keys, and returns the leaf and its last key. The
// argument most limits the bytes of a leaf with several items, and before is the previous leaf's last key, or nil.
func (b *bag) cutLeaf(sorted []byte, most int, before []byte) (leaf node, last []byte) {
	end := 0
	for end < len(sorted) {
		it, rest := cutItem(sorted[end:])
		if end > 0 && len(sorted)-len(rest) > most {
			break
		}
		if end == 0 && before != nil {
			leaf.from = between(before, it.key)
		}
		end, last, leaf.total = len(sorted)-len(rest), it.key, leaf.total+it.count
		b.keys++
	}
	leaf.items, leaf.owned = bytes.Clone(sorted[:end]), true
	return leaf, last
}

// branchesOver returns the parent branches for one level of nodes. It overwrites the given slice.
func branchesOver(nodes []node) []node {
	branches := nodes[:0]
	for below := range slices.Chunk(nodes, fanOut) {
		branch := node{from: below[0].from, below: slices.Clone(below), owned: true}
		for i := range below {
			branch.total += below[i].total
		}
		branches = append(branches, branch)
	}
	return branches
}
