// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// The minimum and maximum number of keys that a scan reads from the tree at once. A scan begins with few, since it may
// end early.
const minFound, maxFound = 12, 256

// A liveScan reads one key range from the in-memory tree of a store's rows (core_live.go). It sees the tree as it was
// when the scan began.
type liveScan struct {
	tree  *keyTree // nil: all keys of the range have been read from the tree
	left  keyRange // the part of the scan that has not been read from the tree
	order Order
	found []dirtyKey // read from the tree
	at    int        // next position in found
	first [minFound]dirtyKey
	then  *liveScan // the scan of the next range
}

// openLiveScans returns a linked list of scans, one for each key range in sp, or nil if there is none.
func openLiveScans(tree *keyTree, sp *span, o Order) (first *liveScan) {
	for _, r := range slices.Backward(ordered(sp.ranges, o)) {
		sc := openLiveScan(tree, r, sp.direction(r, o))
		first, sc.then = sc, first
	}
	return first
}

// openLiveScan opens a scan, and reads the first keys at once. If these are all keys of the range, the scan needs no
// copy of the tree.
func openLiveScan(tree *keyTree, r keyRange, o Order) *liveScan {
	sc := &liveScan{tree: tree, left: r, order: o}
	if sc.find(sc.first[:0]); sc.tree != nil {
		sc.tree = tree.copy()
	}
	return sc
}

// next returns the next key, or nil at the end.
func (sc *liveScan) next() *dirtyKey {
	if sc.at == len(sc.found) {
		if sc.tree == nil {
			return nil
		}
		buf := sc.found[:0]
		if cap(buf) < maxFound {
			buf = make([]dirtyKey, 0, min(4*cap(buf), maxFound))
		}
		sc.find(buf)
	}
	sc.at++
	return &sc.found[sc.at-1]
}

// find reads the next keys from the tree into buf, up to its capacity.
func (sc *liveScan) find(buf []dirtyKey) {
	tree, from := sc.tree, sc.left.lower
	if sc.order == Backward {
		from = sc.left.upper
	}
	sc.tree, sc.found, sc.at = nil, buf, 0
	tree.walk(liveKey(from, 0), sc.order, func(d dirtyKey) bool {
		switch {
		case !sc.left.has(d.key):
			return sc.order == Backward && bytes.Equal(d.key, sc.left.upper)
		case len(sc.found) < cap(sc.found):
			sc.found = append(sc.found, d)
			return true
		case sc.order == Forward:
			sc.left.lower = d.key
		default:
			sc.left.upper = sc.found[len(sc.found)-1].key
		}
		sc.tree = tree
		return false
	})
}

// nextLive does the work of rowScan.next for a scan that reads the tree.
func (sc *rowScan) nextLive() bool {
	for sc.live != nil {
		if d := sc.live.next(); d == nil {
			sc.live = sc.live.then
		} else if sc.accept == nil || sc.accept(d.key) {
			sc.key, sc.value, sc.timestamp = d.key, sc.liveValues.At(d.pos), sc.liveRows[d.pos].timestamp
			sc.returned++
			return true
		}
	}
	sc.liveRows, sc.liveValues = nil, slab.Slice{}
	return false
}
