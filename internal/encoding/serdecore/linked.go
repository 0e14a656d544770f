// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

// Wrap is serde.Wrap.
func (u Untyped) Wrap(wrap func(Untyped) Untyped) Untyped {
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
	return s.Linked(u.linked.link, func(p schemabinding.Place) Untyped { return u.At(p).Wrap(wrap) })
}

// linked is the part of a serde that depends on a schema registry.
type linked struct {
	link schemabinding.Link
	at   func(schemabinding.Place) Untyped
	// The name and functions that the serde had when it was linked. They reveal whether a program has since changed
	// them in its copy of the serde.
	name  string
	funcs funcs
}

// Linked returns u with a link to a schema registry. [Untyped.At] calls the given function to bind the serde to a topic
// or store.
func (u Untyped) Linked(link schemabinding.Link, at func(schemabinding.Place) Untyped) Untyped {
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

// At returns u as bound to a topic or store. Only a serde with a registry depends on where it is used.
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

// Kept returns u bound to the stores and internal topics of an application, and records that use in the given Uses.
func (u Untyped) Kept(by *schemabinding.Uses, key bool) Untyped {
	if u.linked == nil || by == nil {
		return u
	}
	u = u.At(schemabinding.Place{App: by.App, Key: key})
	by.Add(schemabinding.Keeps, u.Link())
	return u
}
