// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

// Wrap returns wrap(inner). A serde that is made of another one needs it, because the inner serde depends on its
// place: in a store it also keeps the zones of times, and with a schema registry it learns its subject. So wrap is
// called again for each topic and store that gets the result. With a registry, its bytes should begin with those of
// inner, so that schemas are fetched before records are processed.
func Wrap[T, U any](inner Serde[T], wrap func(Serde[T]) Serde[U]) Serde[U] {
	return Restore[U](Erase(inner).wrap(func(inner Untyped) Untyped { return Erase(wrap(Restore[T](inner))) }))
}

func (u Untyped) wrap(wrap func(Untyped) Untyped) Untyped {
	s := wrap(u)
	if u.twin != nil && s.Valid() {
		s.twin = &twin{of: s.funcs, lossless: u.twin.lossless, other: func() Untyped {
			other := u.variant(!u.twin.lossless)
			wrapped := wrap(other)
			wrapped.Err = cmp.Or(wrapped.Err, other.Err)
			return wrapped
		}}
	}
	if u.linked == nil {
		return s
	}
	return s.link(u.linked.link, func(p schemabinding.Place) Untyped { return u.At(p).wrap(wrap) })
}

// linked is the part of a serde that depends on a schema registry.
type linked struct {
	link schemabinding.Link
	at   func(schemabinding.Place) Untyped
	// The serde had this name and these functions: a program may have changed its copy since.
	name  string
	funcs funcs
}

// Linked returns s with its link to a registry, and with the function behind [Untyped.At]. It is for the packages of this module.
func Linked[T any](s Serde[T], link schemabinding.Link, at func(schemabinding.Place) Serde[T]) Serde[T] {
	return Restore[T](Erase(s).link(link, func(p schemabinding.Place) Untyped { return Erase(at(p)) }))
}

func (u Untyped) link(link schemabinding.Link, at func(schemabinding.Place) Untyped) Untyped {
	u.linked = &linked{link, at, u.Name, u.funcs}
	return u
}

// Link returns the link of u to a registry, or nil.
func (u Untyped) Link() schemabinding.Link {
	if u.linked == nil {
		return nil
	}
	return u.linked.link
}

// At returns u for a place. Only serdes with a registry differ by place.
func (u Untyped) At(p schemabinding.Place) Untyped {
	if u.linked == nil || u.Err != nil {
		return u
	}
	if u.funcs != u.linked.funcs {
		u.Err = fmt.Errorf("%s has a schema registry, and its Append or Decode was replaced: do that inside serde.Wrap", u.Name)
		return u
	}
	there := u.linked.at(p)
	if u.Name != u.linked.name {
		there.Name = u.Name
	}
	return there
}

// Kept returns u for the stores and internal topics of an application, and notes that use.
func (u Untyped) Kept(by *schemabinding.Uses, key bool) Untyped {
	if u.linked == nil || by == nil {
		return u
	}
	u = u.At(schemabinding.Place{App: by.App, Key: key})
	by.Add(schemabinding.Keeps, u.Link())
	return u
}
