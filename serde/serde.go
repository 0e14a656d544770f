// SPDX-License-Identifier: Apache-2.0

// Package serde serializes and deserializes keys and values.
//
// A [Serde] is a name and a pair of functions. [For] and [ForKey] choose a serde by type, so a program rarely has to name one.
// A type can supply its own serde by implementing [Provider].
//
// # Null
//
// Kafka distinguishes a null key or value from an empty one, and so does this package. In encoded form, null is a nil slice.
// Every other value, including the empty string, is a non-nil slice.
//
// Append is never called for a null: the caller checks IsNull first, as [Serde.Encode] does. A serde without IsNull has no
// null, and its Decode returns [ErrNull] for a nil slice. To represent null in Go, use an opt.V or a pointer. All other zero
// values are ordinary values.
package serde

import (
	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// ErrNone is wrapped by the error that [For] and [ForKey] return for a type that has no encoding. The message names the type
// and the reason.
var ErrNone = serdecore.ErrNone

// ErrNull is wrapped by the error for decoding a null into a type that cannot represent null.
var ErrNull = serdecore.ErrNull

// A Serde encodes and decodes values of type T. Its functions must be safe for concurrent use. The zero Serde is not valid.
type Serde[T any] struct {
	// Name identifies the encoding, and is part of the format fingerprint of a store. Change it if, and only if, existing
	// data can no longer be decoded correctly. Required.
	Name string

	// Append appends the encoding of v to dst and returns the extended slice. It must not retain dst or v. It is never
	// called with a value for which IsNull returns true. Required.
	Append func(dst []byte, v T) ([]byte, error)

	// Decode decodes a value from all of src. A nil src is a null. For invalid input, Decode must return an error and not
	// panic. It should copy strings and slices: if a value points into src, the engine has to copy src or stop reusing its
	// memory. Required.
	Decode func(src []byte) (T, error)

	// IsNull reports whether v represents null. Default: nil, which means that T has no null.
	IsNull func(v T) bool

	// Suffix is the number of bytes at the end of an encoded key that the partitioner ignores. Windowed keys use it to put
	// all windows of a key into the same partition. Default: 0, the whole key is hashed.
	Suffix int

	// Err is the reason why the serde is unusable. Constructors that return no error, such as [JSON], set it. The check of
	// a topology reports it, and Append and Decode return it. Default: nil.
	Err error

	extras //nolint:unused // serdecore.Convert reaches it through an interface
}

type extras = serdecore.Extras //nolint:unused // see the field

// Valid reports whether s has a Name, an Append and a Decode.
func (s Serde[T]) Valid() bool {
	return s.Name != "" && s.Append != nil && s.Decode != nil
}

// Nullable reports whether a value of T can represent null.
func (s Serde[T]) Nullable() bool { return s.IsNull != nil }

// Encode returns the encoding of v in a new slice. The slice is nil if, and only if, v represents null.
func (s Serde[T]) Encode(v T) ([]byte, error) {
	if s.IsNull != nil && s.IsNull(v) {
		return nil, nil
	}
	return s.Append([]byte{}, v)
}

// Wrap builds a serde from another one: it returns wrap(inner). The inner serde depends on where it is used. In a store
// it also keeps time zones, and with a schema registry it derives its subject from the topic. So Wrap calls the given
// function again for each topic and store that uses the result.
//
// If the inner serde uses a schema registry, put its bytes at the start of the new encoding. The engine can then fetch
// schemas before it processes the records.
func Wrap[T, U any](inner Serde[T], wrap func(Serde[T]) Serde[U]) Serde[U] {
	return restore[U](erase(inner).Wrap(func(inner serdecore.Untyped) serdecore.Untyped { return erase(wrap(restore[T](inner))) }))
}

func erase[T any](s Serde[T]) serdecore.Untyped { return serdecore.Erase(serdecore.TypeOf[T](), s) }

func restore[T any](u serdecore.Untyped) Serde[T] { return public(serdecore.Restore[T](u)) }

func public[T any](s serdecore.Serde[T]) (converted Serde[T]) {
	serdecore.Convert(&converted, &s)
	return converted
}
