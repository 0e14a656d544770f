// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// For finds the serde for values of T by its type. The first line that fits
// holds:
//
//	a Provider                        what it brings along
//	string, []byte, bool, numbers,    the serde of that name here; int is Int64
//	uuid.UUID, time.Time
//	a protobuf message (a pointer)    protobuf; a nil pointer is null
//	encoding.BinaryMarshaler or       its own bytes; a nil pointer is null
//	BinaryAppender, with
//	BinaryUnmarshaler, also on *T
//	a type of one of those kinds,     as the kind
//	such as type UserID string
//	struct, array, slice, map         MessagePack
//	a pointer to a struct             as the struct; nil is null
//
// MessagePack writes a struct as a map with the names of its exported fields,
// or those in their `msgpack` tags: fields can be added later, and are zero in
// what was written before. Equal values have equal bytes, maps included. A number
// that does not fit its field is an error. Values must be trees: a cycle of
// pointers does not end.
//
// In a topic, a time.Time inside a struct is the standard's timestamp, which has
// no zone: it is read in time.Local. Stores and repartition topics keep the zone.
// They reject a struct with an unexported field, unless the tag `msgpack:"-"` says
// that the field need not be kept.
//
// A channel, a function, an interface, a complex number or a uintptr has no
// encoding, also deep inside T, and so has a type that the encoding would lose
// part of without a word: a struct that only unexported fields fill, or one
// that has its marshalling from an embedded field and others besides. The error
// wraps [ErrNone] and names the place.
func For[T any]() (Serde[T], error) {
	u, err := Find(TypeOf[T](), false)
	return Restore[T](u), err
}

// ForKey finds the serde for keys of T by its type. The engine knows a key by
// its bytes, so that only canonical encodings will do, where equal keys have
// equal bytes. It is as [For], with these differences:
//
//   - A [KeyProvider] takes the place of a Provider.
//   - A struct or array is a MessagePack array of its fields in their order,
//     without names: a field more is another encoding, with another Name. It may
//     hold what Go can compare by value: strings, booleans, integers, arrays,
//     structs, time.Time and types that marshal themselves. All fields must be
//     exported. What is not in the one form that Append writes is an error to
//     Decode.
//   - Floats have no canonical encoding (-0, NaN), nor have maps, slices other
//     than []byte, pointers and protobuf messages.
//   - A type that marshals itself has to be canonical on its own word.
//
// Where a refused type is wanted all the same, a topic takes any serde by its
// method Keys.
func ForKey[T any]() (Serde[T], error) {
	u, err := Find(TypeOf[T](), true)
	return Restore[T](u), err
}

// Find is [For], or [ForKey], without a type parameter. It is for the packages of this module.
func Find(t Type, key bool) (Untyped, error) { return find(t, key, packed) }

// find looks for a serde by type. last makes that of a type that no other line fits.
func find(of Type, key bool, last func(t Type, key bool) (Untyped, error)) (Untyped, error) {
	t := of.Reflect()
	got, ok, err := provided(t, key)
	if o, isOptional := got.(optional); isOptional && nullable.IsOpt(t) {
		return o.find(of, key)
	}
	if ok {
		if s := erase(of, got); s.Valid() {
			return s, nil
		}
		err = none(t, "its method returns %T, want a valid serde.Serde[%v]", got, t)
	}
	if err != nil {
		return Untyped{}, err
	}
	switch builtin, m, err := knownEncoding(t, key); {
	case err != nil:
		return Untyped{}, err
	case builtin != nil:
		return erase(of, builtin), nil
	case m != nil:
		return m.serde(of), nil
	}
	return last(of, key)
}

// knownEncoding returns the built-in serde that fits t, or its marshaler, or neither.
func knownEncoding(t reflect.Type, key bool) (builtin unsafe.Pointer, m *marshaler, err error) {
	if key {
		if err := keyKind(t); err != nil {
			return nil, nil, err
		}
	}
	if s := exact(t); s != nil {
		return s, nil, nil
	}
	if err := pointerKind(t); err != nil {
		return nil, nil, err
	}
	if m, err := protobuf(t, key); m != nil || err != nil {
		return nil, m, err
	}
	if m, err := binaryOwn(t); m != nil || err != nil {
		return nil, m, err
	}
	return byKind(t), nil, nil
}

// keyKind refuses what cannot be a key, whatever it holds and marshals.
func keyKind(t reflect.Type) error {
	switch t.Kind() {
	case reflect.Float32, reflect.Float64:
		return none(t, "a float is not canonical as a key")
	case reflect.Map:
		return none(t, "a map is not canonical as a key")
	}
	return nil
}

// pointerKind refuses a pointer to what a serde here writes by its kind: opt.V
// says the same, and says it.
func pointerKind(t reflect.Type) error {
	if t.Kind() != reflect.Pointer {
		return nil
	}
	e := t.Elem()
	if e == timeType || e == uuidType {
		return none(t, "a value that can be absent is an opt.V[%v]", e)
	}
	return nil
}
