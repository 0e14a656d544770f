// SPDX-License-Identifier: Apache-2.0

package meta

import "iter"

// A Table is an immutable set of rows, sorted by key. The zero value is empty. Callers must not modify the maps or
// slices of a row. Comparing two versions of a table with == is a cheap way to see whether it has changed.
type Table[R any] struct{ rows tree } // of *R

// Get returns the row with a key.
func (t Table[R]) Get(key string) (row R, ok bool) {
	if at, ok := t.rows.get(key).(*R); ok {
		return *at, true
	}
	return row, false
}

// Len returns the number of rows.
func (t Table[R]) Len() int { return t.rows.len() }

// All returns the rows in the order of their keys.
func (t Table[R]) All() iter.Seq[R] {
	return func(yield func(R) bool) {
		t.rows.scan(func(_ string, row any) bool { return yield(*row.(*R)) })
	}
}

// put sets the row of a key, or removes it if keep is false. Copies of t are not affected. put is not a method, because
// a generic type's methods are compiled again in each package that uses an [Image].
func put[R any](t *Table[R], key string, row R, keep bool) {
	if keep {
		t.rows = t.rows.with(key, &row)
	} else {
		t.rows = t.rows.with(key, nil)
	}
}
