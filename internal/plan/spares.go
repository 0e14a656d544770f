// SPDX-License-Identifier: Apache-2.0

package plan

// Spares is a free list for one task, so that buffering a record costs no allocation.
type Spares[T any] []*T

// Get returns a recycled object, which is not cleared, or a new one.
func (s *Spares[T]) Get() *T {
	last := len(*s) - 1
	if last < 0 {
		return new(T)
	}
	v := (*s)[last]
	(*s)[last], *s = nil, (*s)[:last]
	return v
}

// Put adds an object to the list.
func (s *Spares[T]) Put(v *T) { *s = append(*s, v) }
