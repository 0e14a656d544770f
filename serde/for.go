// SPDX-License-Identifier: Apache-2.0

package serde

import "github.com/millrace/millrace/internal/encoding/serdecore"

// For returns the default serde for values of type T. The first matching row applies:
//
//	T                                   encoding
//	a Provider                          the serde that it provides
//	string, []byte, bool, a number,     the built-in serde of that name; int is encoded as Int64
//	uuid.UUID, time.Time
//	a pointer to a protobuf message     protobuf; a nil pointer is null
//	an encoding.BinaryMarshaler or      the type's own bytes; a nil pointer is null
//	BinaryAppender that is also a
//	BinaryUnmarshaler, as T or *T
//	a type defined on a basic type,     that of the underlying type
//	such as type UserID string
//	a struct, array, slice or map       MessagePack
//	a pointer to a struct               that of the struct; a nil pointer is null
//
// MessagePack encodes a struct as a map from the names of its exported fields, or from their `msgpack` tags. You can add
// fields later: they are zero in older data. Equal values, including maps, have equal bytes. Decoding a number that does not
// fit its field is an error. A value must not contain a pointer cycle, or encoding never ends.
//
// In a topic, a time.Time inside a struct is a MessagePack timestamp. That has no zone, and is decoded in time.Local. Stores
// and repartition topics keep the zone. They reject a struct with an unexported field, unless the field has the tag
// `msgpack:"-"`.
//
// T has no encoding if it is or contains a channel, a function, an interface, a complex number or a uintptr. The same holds
// for a type whose encoding would silently lose data: a struct that has only unexported fields, or a struct that inherits
// its marshaling methods from an embedded field and has other fields too. The error then wraps [ErrNone] and names the field.
func For[T any]() (Serde[T], error) {
	u, err := serdecore.Find(serdecore.TypeOf[T](), false)
	return restore[T](u), err
}

// ForKey returns the default serde for keys of type T. The engine compares keys by their bytes, so the encoding must be
// canonical: equal keys must have equal bytes. The rules of [For] apply, with these differences:
//
//   - A type supplies its own serde as a [KeyProvider], not as a Provider.
//   - A struct or an array is a MessagePack array of its fields, in order and without names. Adding a field changes the
//     encoding and its Name. All fields must be exported, and may be strings, booleans, integers, arrays, structs, time.Time
//     and types that marshal themselves. Decode accepts only the exact form that Append writes.
//   - Floats (because of -0 and NaN), maps, slices other than []byte, pointers and protobuf messages are rejected.
//   - A type that marshals itself is trusted to be canonical.
//
// To use a rejected type anyway, pass a serde to the Keys method of the topic.
func ForKey[T any]() (Serde[T], error) {
	u, err := serdecore.Find(serdecore.TypeOf[T](), true)
	return restore[T](u), err
}

// A Provider is a type that supplies its own serde. [For] calls Serde on the zero value of T, and the result must be a
// Serde[T]. A generic type can use this to build its serde from the serdes of its type arguments.
type Provider interface {
	// Serde returns a Serde of the receiver's type.
	Serde() (any, error)
}

// A KeyProvider is a type that supplies its own serde to [ForKey], as a [Provider] does to [For]. The serde must encode equal
// keys as equal bytes. ForKey rejects a Provider that is not also a KeyProvider.
type KeyProvider interface {
	// KeySerde returns a Serde of the receiver's type.
	KeySerde() (any, error)
}
