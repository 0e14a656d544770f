// SPDX-License-Identifier: Apache-2.0

package serde

import "sync"

// places are values of T on the heap, for codecs that work by reflection. A variable whose address they get would be
// allocated for each record.
type places[T any] struct{ pool sync.Pool }

// get returns a zero T.
func (s *places[T]) get() *T {
	if p, ok := s.pool.Get().(*T); ok {
		return p
	}
	return new(T)
}

// put gives p back, and returns the value that it had.
func (s *places[T]) put(p *T) (v T) {
	v, *p = *p, v
	s.pool.Put(p)
	return v
}
