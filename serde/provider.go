// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"fmt"
	"reflect"
)

// A Provider brings its own serde: [For] calls Serde on the zero value of T and
// uses the result, which must be a Serde[T]. It is how generic types are done,
// whose serde is made of those of their type parameters.
type Provider interface {
	// Serde returns a Serde of the type that has the method.
	Serde() (any, error)
}

// A KeyProvider does for [ForKey] what a [Provider] does for [For]. The serde
// must write equal keys as equal bytes. A type that is a Provider alone cannot
// be a key by it.
type KeyProvider interface {
	// KeySerde returns a Serde of the type that has the method.
	KeySerde() (any, error)
}

// provided returns what the method of a type that brings its serde along returns. ok is false if it has no such method.
func provided(t reflect.Type, key bool) (got any, ok bool, err error) {
	zero := receiver(t)
	values, ofValues := zero.(Provider)
	keys, ofKeys := zero.(KeyProvider)
	switch {
	case key && ofKeys:
		got, err = keys.KeySerde()
	case key && ofValues:
		return nil, false, none(t, "it has a method Serde, but none named KeySerde")
	case ofValues:
		got, err = values.Serde()
	default:
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("serde: %v: %w", t, err)
	}
	return got, true, nil
}

// receiver returns a pointer to a zero value, which has all methods that a value of t can be called with.
func receiver(t reflect.Type) any { return reflect.New(pointee(t)).Interface() }
