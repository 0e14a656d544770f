// SPDX-License-Identifier: Apache-2.0

package plan

// Spares keeps objects of one task for reuse, so that a record that is held costs no allocation.
type Spares[T any] []*T

// Get returns an object as it was put back, or a new one.
func (s *Spares[T]) Get() *T {
	last := len(*s) - 1
	if last < 0 {
		return new(T)
	}
	v := (*s)[last]
	(*s)[last], *s = nil, (*s)[:last]
	return v
}

// Put takes an object back.
func (s *Spares[T]) Put(v *T) { *s = append(*s, v) }
