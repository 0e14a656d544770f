// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"fmt"
	"reflect"
)

// An optional is a placeholder for the serde of an opt.V. Its field holds the type of the opt.V's Value.
type optional struct{ of Type }

// OptionalOf returns the placeholder for an opt.V whose Value has type t. [Find] replaces it with a serde.
func OptionalOf(t Type) any { return optional{t} }

// find returns the serde of the opt.V type t.
func (o optional) find(t Type, key bool) (Untyped, error) {
	inner, err := Find(o.of, key)
	if err == nil && inner.Nullable() {
		err = fmt.Errorf("%w for %v: %s has a null of its own", ErrNone, t.Reflect(), inner.Name)
	}
	if err != nil {
		return Untyped{}, fmt.Errorf("serde: %v: %w", t.Reflect(), err)
	}
	return inner.Optional(t), nil
}

// Optional implements opt.Serde. If u encodes a T, then t must be opt.V[T].
func (u Untyped) Optional(t Type) Untyped {
	return u.Wrap(func(inner Untyped) Untyped {
		if !inner.Valid() || inner.Nullable() {
			return Untyped{Type: t}
		}
		s := codec{
			append: func(dst []byte, p any) ([]byte, error) { return inner.Append(dst, present(p)) },
			decode: func(p any, src []byte) error {
				if src == nil {
					return nil
				}
				return inner.Decode(present(p), src)
			},
		}.serde(t, inner.Name)
		s.Err = inner.Err
		return s
	})
}

// present marks the opt.V that p points to as present, and returns a pointer to its Value.
func present(p any) any {
	v := reflect.ValueOf(p).Elem()
	v.Field(1).SetBool(true)
	return v.Field(0).Addr().Interface()
}
