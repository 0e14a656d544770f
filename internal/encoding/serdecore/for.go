// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// Find returns the default serde of t. It is serde.For without a type parameter, or serde.ForKey if key is true.
func Find(t Type, key bool) (Untyped, error) { return find(t, key, packed) }

// find looks for a serde by type. The callback builds the serde of a type that matches no other rule.
func find(of Type, key bool, last func(t Type, key bool) (Untyped, error)) (Untyped, error) {
	t := of.Reflect()
	got, ok, err := provided(t, key)
	if o, isOptional := got.(optional); isOptional && nullable.IsOpt(t) {
		return o.find(of, key)
	}
	if ok {
		if s := Erase(of, got); s.Valid() {
			return s, nil
		}
		err = errNone(t, "its method returns %T, want a valid serde.Serde[%v]", got, t)
	}
	if err != nil {
		return Untyped{}, err
	}
	switch builtin, m, err := knownEncoding(t, key); {
	case err != nil:
		return Untyped{}, err
	case builtin != nil:
		return eraseAt(of, builtin), nil
	case m != nil:
		return m.serde(of), nil
	}
	return last(of, key)
}

// knownEncoding returns the built-in serde that fits t, or else a marshaler that calls t's own methods. Both results
// are nil if t has neither.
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

// keyKind rejects the kinds of types that can never be keys, even with marshaling methods.
func keyKind(t reflect.Type) error {
	switch t.Kind() {
	case reflect.Float32, reflect.Float64:
		return errNone(t, "a float is not canonical as a key")
	case reflect.Map:
		return errNone(t, "a map is not canonical as a key")
	}
	return nil
}

// pointerKind rejects *time.Time and *uuid.UUID. A program that needs a nullable time or UUID must use opt.V.
func pointerKind(t reflect.Type) error {
	if t.Kind() != reflect.Pointer {
		return nil
	}
	e := t.Elem()
	if e == timeType || e == uuidType {
		return errNone(t, "for a value that can be absent, use opt.V[%v]", e)
	}
	return nil
}
