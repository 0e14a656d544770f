// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/lossless"
)

// A twin links the two variants of a serde: the plain one, whose bytes other programs read, and the lossless one.
type twin[T any] struct {
	of       Serde[T] // the variant that has the twin; a program may have changed the functions of its copy since
	lossless bool     // which one that is
	other    func() Serde[T]
	copies   bool // both decode by code of this module, which keeps nothing of its input
}

// Lossless returns s as it keeps values in stores and repartition topics: with what its bytes alone would lose, such
// as the zones of times. It also reads the bytes of s. If the type has parts that cannot be kept, Err names one. It is
// for the packages of this module.
func Lossless[T any](s Serde[T]) Serde[T] { return variant(s, true) }

func variant[T any](s Serde[T], lossless bool) Serde[T] {
	if s.twin == nil || s.twin.lossless == lossless || s.Err != nil || funcsOf(&s) != funcsOf(&s.twin.of) {
		return s
	}
	was, other := s, s.twin.other()
	s.Append, s.Decode, s.Err = other.Append, other.Decode, other.Err
	if s.linked != nil {
		s.linked = &linked[T]{s.linked.link, s.linked.at, s.linked.name, funcsOf(&s)}
	}
	s.twin = &twin[T]{s, lossless, func() Serde[T] { return was }, s.twin.copies}
	return s
}

// Noted returns s with a lossless variant, which writes notes before the bytes of s. It is for the packages of this module.
func Noted[T any](s Serde[T], format *lossless.Format) Serde[T] {
	plain := s
	s.twin = &twin[T]{of: plain, copies: true, other: func() Serde[T] {
		c := &notedCodec[T]{plain: plain}
		s := plain
		if c.plan, s.Err = planNotes(reflect.TypeFor[T](), format); c.plan != nil {
			s.Append = c.append
		}
		s.Decode = c.decode // an earlier version of the type may have had notes
		return s
	}}
	return s
}

func planNotes(t reflect.Type, format *lossless.Format) (*lossless.Plan, error) {
	plan, err := lossless.For(t, format)
	if err != nil {
		return nil, fmt.Errorf("serde: %w that keeps all of %v in a store or a repartition topic: %w", ErrNone, t, err)
	}
	return plan, nil
}

// notedCodec writes and reads values of T with their notes.
type notedCodec[T any] struct {
	plain  Serde[T]
	plan   *lossless.Plan // nil: T needs no notes
	places places[T]
}

func (c *notedCodec[T]) append(dst []byte, v T) ([]byte, error) {
	p := c.places.get()
	*p = v
	noted, err := c.plan.Append(dst, p)
	if c.places.put(p); err != nil {
		return dst, fmt.Errorf("%s: %w", c.plain.Name, err)
	}
	if noted, err = c.plain.Append(noted, v); err != nil {
		return dst, err
	}
	return noted, nil
}

func (c *notedCodec[T]) decode(src []byte) (v T, err error) {
	notes, src, err := lossless.Cut(src)
	if err != nil {
		return v, fmt.Errorf("%s: %w", c.plain.Name, err)
	}
	if v, err = c.plain.Decode(src); err != nil || notes == nil || c.plan == nil {
		return v, err
	}
	p := c.places.get()
	*p = v
	if err = c.plan.Restore(notes, p); err != nil {
		err = fmt.Errorf("%s: %w", c.plain.Name, err)
	}
	return c.places.put(p), err
}
