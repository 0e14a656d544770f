// SPDX-License-Identifier: Apache-2.0

// Package opaque lets a public type carry an internal value that the other packages of this module can reach, while
// programs and go doc see nothing. The public type embeds a [Value] under an unexported alias:
//
//	type graph = opaque.Value[*plan.Graph]
//	type Topology struct{ graph }
package opaque

// A Value holds a T. It has no exported field or method.
type Value[T any] struct{ v T }

func (v *Value[T]) pointer() *T { return &v.v }

// A Holder is a pointer to a type that embeds a [Value].
type Holder[T any] interface{ pointer() *T }

// New returns a Value that holds v.
func New[T any](v T) Value[T] { return Value[T]{v} }

// In returns the address of the value that h holds.
func In[T any](h Holder[T]) *T { return h.pointer() }

// Direct is [In] without the interface call, for the hot paths of the embedding type.
func Direct[T any](v *Value[T]) *T { return &v.v }
