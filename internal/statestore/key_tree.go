// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"math"

	"github.com/tidwall/btree"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A keyTree is a B-tree of keys, for scans of a store's latest changes (core_order.go) or of all its rows
// (core_live.go). It hides the library's generic type in an any. Otherwise every package that uses a store would
// compile that type again: see docs/internals/decisions/generics.md.
type keyTree struct{ hidden any } // a *dirtyTree

type dirtyTree = btree.BTreeG[dirtyKey]

// The degree of a tree is half the maximum number of children of a node. Trees that are copied use a smaller one,
// because each change after a copy clones the nodes on its path.
const usualDegree, copiedDegree = 32, 8

//go:noinline
func newKeyTree(degree int) *keyTree {
	return &keyTree{btree.NewBTreeGOptions(lessKey, btree.Options{NoLocks: true, Degree: degree})}
}

func lessKey(a, b dirtyKey) bool {
	return a.head < b.head || a.head == b.head && bytes.Compare(a.key, b.key) < 0
}

// set inserts or replaces a key, and reports whether it is new.
//
//go:noinline
func (t *keyTree) set(d dirtyKey) bool {
	_, replaced := t.hidden.(*dirtyTree).Set(d)
	return !replaced
}

//go:noinline
func (t *keyTree) remove(d dirtyKey) { t.hidden.(*dirtyTree).Delete(d) }

//go:noinline
func (t *keyTree) len() int { return t.hidden.(*dirtyTree).Len() }

// copy returns a copy-on-write clone of t.
//
//go:noinline
func (t *keyTree) copy() *keyTree { return &keyTree{t.hidden.(*dirtyTree).Copy()} }

// load is like set, but faster for a key that is greater than all others.
//
//go:noinline
func (t *keyTree) load(d dirtyKey) { t.hidden.(*dirtyTree).Load(d) }

// walk passes the keys to the given function, starting at first, until the function returns false. A backward walk
// without a first key begins with the greatest key.
//
//go:noinline
func (t *keyTree) walk(first dirtyKey, order Order, take func(dirtyKey) bool) {
	switch tree := t.hidden.(*dirtyTree); {
	case order == Forward:
		tree.Ascend(first, take)
	case first.key == nil:
		tree.Reverse(take)
	default:
		tree.Descend(first, take)
	}
}

// A commonPrefix is a prefix that most keys of a set share. The 8 bytes after it decide most comparisons.
type commonPrefix []byte

// head returns a number that sorts like the key, for fast comparisons. Different keys may get the same number.
func (p commonPrefix) head(key []byte) uint64 {
	switch d := bytes.Compare(key[:min(len(key), len(p))], p); {
	case d < 0:
		return 0
	case d > 0:
		return math.MaxUint64
	}
	return keysort.HeadAt(key, len(p))
}
