// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"fmt"
	"reflect"
)

// provider and keyProvider are serde.Provider and serde.KeyProvider.
type (
	provider    interface{ Serde() (any, error) }
	keyProvider interface{ KeySerde() (any, error) }
)

// provided calls the Serde or KeySerde method of a type that provides its own serde. ok is false if it has no such
// method.
func provided(t reflect.Type, key bool) (got any, ok bool, err error) {
	zero := receiver(t)
	values, ofValues := zero.(provider)
	keys, ofKeys := zero.(keyProvider)
	switch {
	case key && ofKeys:
		got, err = keys.KeySerde()
	case key && ofValues:
		return nil, false, errNone(t, "it has a method Serde, but none named KeySerde")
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

// receiver returns a pointer to a zero value. Its method set includes all methods of t.
func receiver(t reflect.Type) any { return reflect.New(pointee(t)).Interface() }
