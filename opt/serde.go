// SPDX-License-Identifier: Apache-2.0

package opt

import "github.com/millrace/millrace/serde"

// Serde gives a V the bytes of the T in it by s, and null for an absent one. It
// has the name of s, since what it writes can be read by either.
// The T of s must have no null of its own, or the two could not be told apart:
// the result is then not valid.
func Serde[T any](s serde.Serde[T]) serde.Serde[V[T]] {
	return serde.Restore[V[T]](serde.Erase(s).Optional(serde.TypeOf[V[T]]()))
}

// Serde tells serde.For that a V has the encoding of its T, with null for an absent one.
func (V[T]) Serde() (any, error) { return serde.OptionalOf(serde.TypeOf[T]()), nil }

// KeySerde is Serde for serde.ForKey.
func (V[T]) KeySerde() (any, error) { return serde.OptionalOf(serde.TypeOf[T]()), nil }
