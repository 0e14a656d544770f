// SPDX-License-Identifier: Apache-2.0

package fanout

import (
	"bytes"
	"slices"
)

// ranges finds the subscribers of a key. It is an interval tree stored in a sorted slice: the middle element of each
// subslice is the root of that subtree.
type ranges struct {
	nodes []node // sorted by lower bound
	stale bool   // the nodes' reach must be recomputed
}

type node struct {
	*Subscriber
	reach []byte // the highest upper bound in the node's subtree
}

func (t *ranges) search(lower []byte) int {
	i, _ := slices.BinarySearchFunc(t.nodes, lower, func(n node, lower []byte) int { return bytes.Compare(n.lower, lower) })
	return i
}

func (t *ranges) add(s *Subscriber) {
	t.nodes, t.stale = slices.Insert(t.nodes, t.search(s.lower), node{Subscriber: s}), true
}

func (t *ranges) remove(s *Subscriber) {
	for i := t.search(s.lower); i < len(t.nodes) && bytes.Equal(t.nodes[i].lower, s.lower); i++ {
		if t.nodes[i].Subscriber == s {
			t.nodes, t.stale = slices.Delete(t.nodes, i, i+1), true
			return
		}
	}
}

// find appends the subscribers of a key to dst.
func (t *ranges) find(dst []*Subscriber, key []byte) []*Subscriber {
	if t.stale {
		setReach(t.nodes)
		t.stale = false
	}
	return findIn(dst, t.nodes, key)
}

// setReach computes reach for all nodes of a subtree, and returns the root's reach.
func setReach(part []node) []byte {
	if len(part) == 0 {
		return []byte{}
	}
	root := len(part) / 2
	part[root].reach = higher(part[root].upper, higher(setReach(part[:root]), setReach(part[root+1:])))
	return part[root].reach
}

func findIn(dst []*Subscriber, part []node, key []byte) []*Subscriber {
	for len(part) > 0 {
		root := len(part) / 2
		n := &part[root]
		if bytes.Compare(key, n.lower) < 0 {
			part = part[:root]
			continue
		}
		if !below(key, n.reach) {
			break
		}
		dst = findIn(dst, part[:root], key)
		if below(key, n.upper) {
			dst = append(dst, n.Subscriber)
		}
		part = part[root+1:]
	}
	return dst
}

// below reports whether key is less than an upper bound. A nil bound is unlimited.
func below(key, upper []byte) bool { return upper == nil || bytes.Compare(key, upper) < 0 }

func higher(a, b []byte) []byte {
	if a != nil && below(a, b) {
		return b
	}
	return a
}
