// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"
	"unsafe"
)

// A builtin is a built-in serde with its type erased. One table of them serves all types, so programs do not compile a
// copy per type.
type builtin struct {
	t     reflect.Type   // the type that it encodes
	serde unsafe.Pointer // to a Serde of that type
}

func builtinOf[U any](s *Serde[U]) builtin {
	return builtin{reflect.TypeFor[U](), unsafe.Pointer(s)}
}

var builtins = []builtin{
	builtinOf(&String), builtinOf(&Bytes), builtinOf(&Bool),
	builtinOf(&Int8), builtinOf(&Int16), builtinOf(&Int32), builtinOf(&Int64), builtinOf(&Int),
	builtinOf(&Uint8), builtinOf(&Uint16), builtinOf(&Uint32), builtinOf(&Uint64), builtinOf(&Uint),
	builtinOf(&Float32), builtinOf(&Float64), builtinOf(&UUID), builtinOf(&Time),
}

// exact returns the built-in serde of t itself: a *Serde[T] of the same T, or nil.
func exact(t reflect.Type) unsafe.Pointer {
	for _, b := range builtins {
		if b.t == t {
			return b.serde
		}
	}
	return nil
}

// byKind returns the built-in serde for the underlying kind of a named type t, or nil. The result can be used as a
// Serde of t: the two types have the same memory layout, so their functions are called in the same way. A conversion
// through any would allocate at each call.
func byKind(t reflect.Type) unsafe.Pointer {
	for _, b := range builtins {
		switch {
		case b.t == uuidType, b.t == timeType: // these match only by exact type
		case b.t.Kind() != t.Kind():
		case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		default:
			return b.serde
		}
	}
	return nil
}
