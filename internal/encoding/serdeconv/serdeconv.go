// SPDX-License-Identifier: Apache-2.0

// Package serdeconv converts between the public serde.Serde and the serdecore.Untyped that the engine uses. It also has typed
// forms of the operations of serdecore that are not public.
package serdeconv

import (
	"github.com/millrace/millrace/internal/encoding/lossless"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

// Erase returns s without its type parameter.
func Erase[T any](s serde.Serde[T]) serdecore.Untyped {
	return serdecore.Erase(serdecore.TypeOf[T](), s)
}

// Restore undoes [Erase].
func Restore[T any](u serdecore.Untyped) (converted serde.Serde[T]) {
	s := serdecore.Restore[T](u)
	serdecore.Convert(&converted, &s)
	return converted
}

// Text is [serdecore.Untyped.Text].
func Text[T any](s serde.Serde[T]) serdecore.Text { return Erase(s).Text() }

// Lossless is [serdecore.Untyped.Lossless].
func Lossless[T any](s serde.Serde[T]) serde.Serde[T] { return Restore[T](Erase(s).Lossless()) }

// Noted is [serdecore.Untyped.Noted].
func Noted[T any](s serde.Serde[T], format *lossless.Format) serde.Serde[T] {
	return Restore[T](Erase(s).Noted(format))
}

// Linked is [serdecore.Untyped.Linked].
func Linked[T any](s serde.Serde[T], link schemabinding.Link, at func(schemabinding.Place) serde.Serde[T]) serde.Serde[T] {
	return Restore[T](Erase(s).Linked(link, func(p schemabinding.Place) serdecore.Untyped { return Erase(at(p)) }))
}

// Borrowed is [serdecore.Borrowed].
func Borrowed() serde.Serde[[]byte] {
	return Restore[[]byte](serdecore.Erase(serdecore.TypeOf[[]byte](), serdecore.Borrowed()))
}
