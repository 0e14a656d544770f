// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// The functions here work on sorted items, in the encoding of [bag.appendTo]. They build a bag in one pass, where add
// would search the tree for each item.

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
	const filled = leafBytes * 3 / 4 // so that the next items split no leaf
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

// cutLeaf returns a leaf of the first items, and its last key. The leaf has at most most bytes, unless it has only one
// item. The items are added to b.keys. before is the last key of the previous leaf, or nil.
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

// branchesOver returns the tree level above nodes, reusing their slice.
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
