// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"reflect"
	"sync"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// zeroKey returns [plan.Node.ZeroKey] for a source. Encodings with different names may write the same bytes, so a
// sample tells more than a name.
func zeroKey[K any](keys serde.Serde[K], internal bool) func() []byte {
	return sync.OnceValue(func() []byte {
		defer func() { _ = recover() }() // a serde need not work on a zero value
		windowed := reflect.TypeFor[K]().PkgPath() == reflect.TypeFor[window.TimeSpec]().PkgPath()
		switch {
		case serde.LinkOf(keys) != nil: // encoding would ask the registry
			return []byte("with a schema")
		case windowed && keys.Suffix == 0 && !internal: // its writer may have placed it by the key alone
			return nil
		}
		b, err := keys.Encode(someKey[K]())
		if err != nil || b == nil {
			return nil
		}
		return b[:len(b)-keys.Suffix]
	})
}

// someKey returns the zero K, or for an optional key the zero value that it can hold.
func someKey[K any]() (key K) {
	switch v := reflect.ValueOf(&key).Elem(); {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Type().PkgPath() == reflect.TypeFor[opt.V[int]]().PkgPath():
		v.FieldByName("OK").SetBool(true)
	}
	return key
}

// ownKey returns [plan.Node.OwnKey] for a source.
func ownKey[K any](keys serde.Serde[K]) func([]byte) []byte {
	return func(src []byte) (own []byte) {
		if serde.LinkOf(keys) != nil { // it could wait for the registry
			return src
		}
		defer func() {
			if recover() != nil { // the task reports what is wrong with the record
				own = src
			}
		}()
		if key, err := keys.Decode(src); err == nil {
			if b, err := keys.Encode(key); err == nil && b != nil {
				return b
			}
		}
		return src
	}
}
