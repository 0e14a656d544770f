// SPDX-License-Identifier: Apache-2.0

// Package serdecore implements the serdes of package serde without type parameters, so that a program does not compile them
// once for each of its types: see docs/internals/decisions/generics.md. Package serdeconv converts between an [Untyped]
// and a serde.Serde.
package serdecore

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// ErrNone is serde.ErrNone.
var ErrNone = errors.New("no encoding")

// ErrNull is serde.ErrNull.
var ErrNull = errors.New("the type cannot represent null")

// A Serde has the fields of a serde.Serde, which this package cannot import. [Convert] copies one to the other.
type Serde[T any] struct {
	Name   string
	Append func(dst []byte, v T) ([]byte, error)
	Decode func(src []byte) (T, error)
	IsNull func(v T) bool
	Suffix int
	Err    error

	Extras
}

// A Pointer is a *[Serde] or a *serde.Serde.
type Pointer interface{ extras() *Extras }

func (e *Extras) extras() *Extras { return e }

// Convert copies src to dst, which has the same type argument. Go has no conversion between the two struct types.
// They have the same fields in the same order, and the last one is the Extras.
func Convert(dst, src Pointer) {
	*dst.extras() = *src.extras()
	to, from := reflect.ValueOf(dst).Elem(), reflect.ValueOf(src).Elem()
	for i := range from.NumField() - 1 {
		to.Field(i).Set(from.Field(i))
	}
}

// errNone returns an error that wraps ErrNone and explains why typ has no serde.
func errNone(typ any, format string, args ...any) error {
	return fmt.Errorf("serde: %w for %v: %s", ErrNone, typ, fmt.Sprintf(format, args...))
}

// badLength returns the error for an input whose length differs from the fixed length of the encoding.
func badLength(name string, src []byte, want int) error {
	if src == nil {
		return fmt.Errorf("%s: %w", name, ErrNull)
	}
	if len(src) > 0 && strings.Trim(string(src), "+-.0123456789") == "" {
		return fmt.Errorf("%s: length %d, want %d: it looks like a number as text: read it as a string", name, len(src), want)
	}
	return fmt.Errorf("%s: length %d, want %d", name, len(src), want)
}
