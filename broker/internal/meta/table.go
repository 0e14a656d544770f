// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"iter"

	"github.com/tidwall/btree"
)

// A Table has rows by a key, in its order. The zero value is empty. Callers must not modify maps or slices of
// the rows. Two tables are == if no record has touched the table between their images.
type Table[R any] struct{ rows *btree.Map[string, R] }

// Get returns the row with a key.
func (t Table[R]) Get(key string) (row R, ok bool) {
	if t.rows == nil {
		return row, false
	}
	return t.rows.Get(key)
}

// Len returns the number of rows.
func (t Table[R]) Len() int {
	if t.rows == nil {
		return 0
	}
	return t.rows.Len()
}

// All returns the rows in the order of their keys.
func (t Table[R]) All() iter.Seq[R] {
	return func(yield func(R) bool) {
		if t.rows != nil {
			t.rows.Scan(func(_ string, row R) bool { return yield(row) })
		}
	}
}

// put sets the row of a key, or removes it unless keep. Copies of t stay as they are.
func (t *Table[R]) put(key string, row R, keep bool) {
	const degree = 8 // each change copies the nodes on its path
	if t.rows == nil {
		t.rows = btree.NewMap[string, R](degree)
	} else {
		shared := *t.rows // Copy writes to its receiver, which others may read
		t.rows = shared.Copy()
	}
	if keep {
		t.rows.Set(key, row)
	} else {
		t.rows.Delete(key)
	}
}
