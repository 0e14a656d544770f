// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"slices"
	"strings"
)

// A tree is a persistent radix tree from strings to values. A change copies the nodes on its path, so it does not
// affect copies of the tree. The zero value is empty, and absent keys have the zero value.
type tree[V any] struct{ root *node[V] }

// A node has a value or at least two children.
type node[V any] struct {
	edge     string // the part of its key that follows its parent's key
	firsts   string // the first byte of each child's edge, sorted
	children []*node[V]
	value    V
	has      bool
}

func (t tree[V]) empty() bool { return t.root == nil }

func (t tree[V]) get(key string) (value V) {
	t.prefixes(key, func(v V, whole bool) {
		if whole {
			value = v
		}
	})
	return value
}

// prefixes calls the function visit for the value of each stored key that is a prefix of key. The argument whole is
// true if the stored key equals key.
func (t tree[V]) prefixes(key string, visit func(v V, whole bool)) {
	for n := t.root; n != nil && strings.HasPrefix(key, n.edge); n = n.child(key) {
		if key = key[len(n.edge):]; n.has {
			visit(n.value, key == "")
		}
	}
}

// each calls visit for all values, in the order of their keys.
func (t tree[V]) each(visit func(V)) {
	if t.empty() {
		return
	}
	if t.root.has {
		visit(t.root.value)
	}
	for _, c := range t.root.children {
		tree[V]{c}.each(visit)
	}
}

// put sets the value of a key, or removes the key if keep is false.
func (t *tree[V]) put(key string, value V, keep bool) { t.root = t.root.with(key, value, keep) }

func (n *node[V]) child(key string) *node[V] {
	if key != "" {
		if i := strings.IndexByte(n.firsts, key[0]); i >= 0 {
			return n.children[i]
		}
	}
	return nil
}

func (n *node[V]) with(key string, value V, keep bool) *node[V] {
	next := n.copyFor(key)
	if rest := key[len(next.edge):]; rest == "" {
		next.value, next.has = value, keep
	} else {
		next.setChild(rest[0], next.child(rest).with(rest, value, keep))
	}
	switch {
	case next.has || len(next.children) > 1:
		return next
	case len(next.children) == 0:
		return nil
	}
	only := *next.children[0]
	only.edge = next.edge + only.edge
	return &only
}

// copyFor returns a copy of n whose edge is a prefix of key. If necessary, it splits n's edge between the copy and a
// new child. n may be nil.
func (n *node[V]) copyFor(key string) *node[V] {
	if n == nil {
		return &node[V]{edge: key}
	}
	own, common := *n, 0
	for common < min(len(key), len(n.edge)) && key[common] == n.edge[common] {
		common++
	}
	if common == len(n.edge) {
		return &own
	}
	own.edge = n.edge[common:]
	return &node[V]{edge: key[:common], firsts: own.edge[:1], children: []*node[V]{&own}}
}

// setChild replaces the child whose edge begins with first. Nil removes it.
func (n *node[V]) setChild(first byte, child *node[V]) {
	firsts, children := []byte(n.firsts), slices.Clone(n.children)
	i, found := slices.BinarySearch(firsts, first)
	if found {
		firsts, children = slices.Delete(firsts, i, i+1), slices.Delete(children, i, i+1)
	}
	if child != nil {
		firsts, children = slices.Insert(firsts, i, first), slices.Insert(children, i, child)
	}
	n.firsts, n.children = string(firsts), children
}
