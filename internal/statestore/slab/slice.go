// SPDX-License-Identifier: Apache-2.0

package slab

import (
	"math"
	"unsafe"

	"github.com/millrace/millrace/internal/statestore/prefetch"
)

// A Slice is an untyped slice of up to math.MaxInt32 values of a [Type]. As with Go slices, copies share their memory.
// The zero Slice is empty, and cannot grow.
type Slice struct {
	of       *Type
	p        unsafe.Pointer
	len, cap int32
}

const outOfRange = "slab: index out of range"

// Make returns a Slice of n zero values.
func (t *Type) Make(n int) Slice {
	s := Slice{of: t}
	s.Grow(n)
	s.len = int32(n)
	return s
}

// Elements returns s as a Go slice. T is its type.
func Elements[T any](s Slice) []T { return unsafe.Slice((*T)(s.p), s.len) }

// Len returns the number of values.
func (s Slice) Len() int { return int(s.len) }

// Cap returns the capacity.
func (s Slice) Cap() int { return int(s.cap) }

// Bytes returns the capacity in bytes.
func (s Slice) Bytes() int64 {
	if s.cap == 0 {
		return 0
	}
	return int64(s.cap) * s.of.Size()
}

// At is &s[i].
func (s Slice) At(i int) Ref {
	if uint(i) >= uint(s.len) {
		panic(outOfRange)
	}
	return Ref{unsafe.Add(s.p, uintptr(i)*s.of.size)}
}

// From is s[i:].
func (s Slice) From(i int) Slice {
	if i == s.Len() { // a pointer must not point past its allocation
		return Slice{of: s.of}
	}
	return Slice{s.of, s.At(i).p, s.len - int32(i), s.cap - int32(i)}
}

// UpTo is s[:n].
func (s Slice) UpTo(n int) Slice {
	if uint(n) > uint(s.cap) {
		panic(outOfRange)
	}
	s.len = int32(n)
	return s
}

// Grow ensures capacity for n more values.
func (s *Slice) Grow(n int) {
	if n <= s.Cap()-s.Len() {
		return
	}
	if n > math.MaxInt32-s.Len() {
		panic(outOfRange)
	}
	p, room := s.of.ops.grow(s.p, s.Len(), n)
	s.p, s.cap = p, int32(min(room, math.MaxInt32))
}

// Insert opens a gap at index i and returns it. The caller must overwrite it.
func (s *Slice) Insert(i int) Ref {
	s.Grow(1)
	if s.len++; i < s.Len()-1 {
		s.of.ops.copy(s.At(i+1).p, s.At(i).p, s.Len()-1-i)
	}
	return s.At(i)
}

// Append appends a copy of a value.
func (s *Slice) Append(r Ref) { s.of.Copy(s.Insert(s.Len()), r) }

// AppendAll appends copies of the values of another Slice of the same type.
func (s *Slice) AppendAll(more Slice) {
	if n := s.Len(); more.len > 0 {
		s.Grow(more.Len())
		s.len += more.len
		s.of.ops.copy(s.At(n).p, more.p, more.Len())
	}
}

// Delete removes the values s[i:j], and zeroes the freed elements at the end.
func (s *Slice) Delete(i, j int) {
	rest := s.From(j)
	if rest.len > 0 {
		s.of.ops.copy(s.At(i).p, rest.p, rest.Len())
	}
	s.From(i + rest.Len()).Clear()
	s.len = int32(i) + rest.len
}

// Clear sets all values to zero.
func (s Slice) Clear() {
	if s.len > 0 {
		s.of.ops.clear(s.p, s.Len())
	}
}

// Clone returns a copy with capacity for at least n values.
func (s Slice) Clone(n int) Slice {
	c := Slice{of: s.of}
	c.Grow(n)
	c.AppendAll(s)
	return c
}

// Prefetch prefetches both ends and the middle of the values.
func (s Slice) Prefetch() {
	if s.len > 0 {
		prefetch.Lines(s.p, s.Len()*int(s.of.size))
	}
}
