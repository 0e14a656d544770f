// SPDX-License-Identifier: Apache-2.0

package opt

import (
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

// Serde returns a serde of V[T] that encodes a present value with s, and an absent one as null. The result has the same
// name as s, because each can read what the other writes. If T has a null of its own, the two nulls could not be
// distinguished, and the result is an invalid serde.
func Serde[T any](s serde.Serde[T]) serde.Serde[V[T]] {
	return serdeconv.Restore[V[T]](serdeconv.Erase(s).Optional(serdecore.TypeOf[V[T]]()))
}

// Serde implements [serde.Provider], so that [serde.For] finds a serde for V[T]: the serde of T, with null for an
// absent value.
func (V[T]) Serde() (any, error) { return serdecore.OptionalOf(serdecore.TypeOf[T]()), nil }

// KeySerde implements [serde.KeyProvider], so that [serde.ForKey] finds such a serde too.
func (V[T]) KeySerde() (any, error) { return serdecore.OptionalOf(serdecore.TypeOf[T]()), nil }
