// SPDX-License-Identifier: Apache-2.0

// Package slab lets non-generic code store values of a program's types without boxing them. Go compiles generic code
// again for each type, in the program's own package. To keep builds fast, the stores instantiate only the four small
// functions of a [Type].
//
// All memory is allocated, copied and cleared with its real type, so the garbage collector sees every pointer. unsafe
// only computes addresses within such memory. See docs/internals/decisions/generics.md.
package slab

import (
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/statestore/prefetch"
	"github.com/millrace/millrace/internal/sys/pointers"
)

// A Ref is an untyped pointer to a value. The code that holds it must know the type.
type Ref struct{ p unsafe.Pointer }

// RefTo returns p as a Ref.
func RefTo[T any](p *T) Ref { return Ref{unsafe.Pointer(p)} }

// As returns r as a typed pointer. T must be the type of the value, or of its first field.
func As[T any](r Ref) *T { return (*T)(r.p) }

// After returns the second field of the struct whose first field is *head. The size of H is a multiple of 8.
func After[H any](head *H) Ref { return Ref{unsafe.Add(unsafe.Pointer(head), unsafe.Sizeof(*head))} }

// A Type allocates, copies and clears the values of one type.
type Type struct {
	size uintptr
	ops  operations
}

type operations interface {
	// grow is like slices.Grow for the used values at p. It returns the new memory and its capacity.
	grow(p unsafe.Pointer, used, more int) (unsafe.Pointer, int)
	copy(dst, src unsafe.Pointer, n int)
	clear(p unsafe.Pointer, n int)
	pointer(p unsafe.Pointer) any
}

// TypeOf returns the Type of T.
func TypeOf[T any]() *Type { return &Type{unsafe.Sizeof(*new(T)), (*of[T])(nil)} }

type of[T any] struct{}

func (*of[T]) grow(p unsafe.Pointer, used, more int) (unsafe.Pointer, int) {
	s := append(unsafe.Slice((*T)(p), used), make([]T, more)...)
	return unsafe.Pointer(unsafe.SliceData(s)), cap(s)
}

func (*of[T]) copy(dst, src unsafe.Pointer, n int) {
	if n == 1 {
		*(*T)(dst) = *(*T)(src)
		return
	}
	copy(unsafe.Slice((*T)(dst), n), unsafe.Slice((*T)(src), n))
}

func (*of[T]) clear(p unsafe.Pointer, n int) { clear(unsafe.Slice((*T)(p), n)) }

func (*of[T]) pointer(p unsafe.Pointer) any { return (*T)(p) }

// Pointer returns r as a pointer of its type.
func (t *Type) Pointer(r Ref) any { return t.ops.pointer(r.p) }

// Size returns the size of a value in bytes, excluding the memory that it points to.
func (t *Type) Size() int64 { return int64(t.size) }

// New returns a new zero value.
func (t *Type) New() Ref { return t.Make(1).At(0) }

// Copy is *dst = *src.
func (t *Type) Copy(dst, src Ref) { t.ops.copy(dst.p, src.p, 1) }

// Clear sets a value to zero.
func (t *Type) Clear(r Ref) { t.ops.clear(r.p, 1) }

// Move is Copy, and clears src.
func (t *Type) Move(dst, src Ref) {
	t.Copy(dst, src)
	t.Clear(src)
}

// Prefetch prefetches a value.
func (t *Type) Prefetch(r Ref) { prefetch.Lines(r.p, int(t.size)) }

// maxPointers limits how many pointers of a value are prefetched, since a program may read only one of many.
const maxPointers = 4

// Behind returns a function that prefetches the memory that a value of t points to, or nil if it knows no pointer in t.
func Behind(t reflect.Type) func(Ref) {
	if IsText(t) {
		return func(r Ref) { prefetch.Text(*As[string](r)) }
	}
	offsets, _ := pointers.Of(t) // if the list is incomplete, the pointers that it has are still worth prefetching
	if offsets = offsets[:min(len(offsets), maxPointers)]; len(offsets) == 0 {
		return nil
	}
	return func(r Ref) {
		for _, at := range offsets {
			if p := *(*unsafe.Pointer)(unsafe.Add(r.p, at)); p != nil {
				prefetch.Lines(p, 1)
			}
		}
	}
}

// IsText reports whether t is string or []byte. Both can be read as a string, since a slice begins like one.
func IsText(t reflect.Type) bool {
	return t == reflect.TypeFor[string]() || t == reflect.TypeFor[[]byte]()
}
