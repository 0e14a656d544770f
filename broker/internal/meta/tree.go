// SPDX-License-Identifier: Apache-2.0

package meta

import "github.com/tidwall/btree"

// A tree is an immutable sorted map. The zero value is empty. It wraps a generic B-tree in a non-generic type.
// Otherwise every package that starts a broker would compile the B-tree's code again: see
// docs/internals/decisions/generics.md.
type tree struct{ hidden any } // a *sortedMap, or nil

type sortedMap = btree.Map[string, any]

// get returns nil if key has no row.
//
//go:noinline
func (t tree) get(key string) (row any) {
	if m, ok := t.hidden.(*sortedMap); ok {
		row, _ = m.Get(key)
	}
	return row
}

//go:noinline
func (t tree) len() int {
	if m, ok := t.hidden.(*sortedMap); ok {
		return m.Len()
	}
	return 0
}

//go:noinline
func (t tree) scan(yield func(key string, row any) bool) {
	if m, ok := t.hidden.(*sortedMap); ok {
		m.Scan(yield)
	}
}

// with returns a copy of t in which key maps to row. A nil row removes key.
//
//go:noinline
func (t tree) with(key string, row any) tree {
	const degree = 8 // small, because each change copies the nodes on its path
	m, ok := t.hidden.(*sortedMap)
	if ok {
		shared := *m // Copy writes to its receiver, and other goroutines may be reading *m
		m = shared.Copy()
	} else {
		m = btree.NewMap[string, any](degree)
	}
	if row != nil {
		m.Set(key, row)
	} else {
		m.Delete(key)
	}
	return tree{m}
}
