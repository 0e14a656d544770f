// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/remote"
)

// Wrap returns wrap(inner). A serde that is made of another one needs it, because the inner serde depends on its
// place: in a store it also keeps the zones of times, and with a schema registry it learns its subject. So wrap is
// called again for each topic and store that gets the result. With a registry, its bytes should begin with those of
// inner, so that schemas are fetched before records are processed.
func Wrap[T, U any](inner Serde[T], wrap func(Serde[T]) Serde[U]) Serde[U] {
	s := wrap(inner)
	if inner.twin != nil && s.Valid() {
		s.twin = &twin[U]{of: s, lossless: inner.twin.lossless, other: func() Serde[U] {
			other := variant(inner, !inner.twin.lossless)
			wrapped := wrap(other)
			wrapped.Err = cmp.Or(wrapped.Err, other.Err)
			return wrapped
		}}
	}
	if inner.linked == nil {
		return s
	}
	return Linked(s, inner.linked.link, func(p remote.Place) Serde[U] { return Wrap(At(inner, p), wrap) })
}

// linked is the part of a serde that depends on a schema registry.
type linked[T any] struct {
	link remote.Link
	at   func(remote.Place) Serde[T]
	// The serde had this name and these functions: a program may have changed its copy since.
	name  string
	funcs funcs
}

// Linked returns s with its link to a registry, and with the function behind [At]. It is for the packages of this module.
func Linked[T any](s Serde[T], link remote.Link, at func(remote.Place) Serde[T]) Serde[T] {
	s.linked = &linked[T]{link, at, s.Name, funcsOf(&s)}
	return s
}

// LinkOf returns the link of s to a registry, or nil. It is for the packages of this module.
func LinkOf[T any](s Serde[T]) remote.Link {
	if s.linked == nil {
		return nil
	}
	return s.linked.link
}

// At returns s for a place. Only serdes with a registry differ by place. It is for the packages of this module.
func At[T any](s Serde[T], p remote.Place) Serde[T] {
	if s.linked == nil || s.Err != nil {
		return s
	}
	if funcsOf(&s) != s.linked.funcs {
		s.Err = fmt.Errorf("%s has a schema registry, and its Append or Decode was replaced: do that inside serde.Wrap", s.Name)
		return s
	}
	there := s.linked.at(p)
	if s.Name != s.linked.name {
		there.Name = s.Name
	}
	return there
}

// Kept returns s for the stores and internal topics of an application, and notes that use. It is for the packages of
// this module.
func Kept[T any](s Serde[T], by *remote.Uses, key bool) Serde[T] {
	if s.linked == nil || by == nil {
		return s
	}
	s = At(s, remote.Place{App: by.App, Key: key})
	by.Add(remote.Keeps, LinkOf(s))
	return s
}
