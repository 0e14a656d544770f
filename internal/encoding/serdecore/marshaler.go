// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"fmt"
	"reflect"
)

// A marshaler encodes a type through its own pointer methods: the interfaces of package encoding, or Protobuf.
type marshaler struct {
	name      string
	marshal   func(dst []byte, p any) ([]byte, error)
	unmarshal func(src []byte, p any) error
	fresh     func() any // returns a pointer to a new zero value; nil if the serde's type is not a pointer
}

// serde returns a serde for t that uses m.
func (m *marshaler) serde(t Type) Untyped {
	if m.fresh == nil {
		return codec{append: m.append, decode: m.decode, keeps: true}.serde(t, m.name)
	}
	return codec{
		append: func(dst []byte, p any) ([]byte, error) { return m.append(dst, reflect.ValueOf(p).Elem().Interface()) },
		decode: m.decodeFresh,
	}.serde(t, m.name)
}

func (m *marshaler) append(dst []byte, p any) ([]byte, error) {
	b, err := m.marshal(dst, p)
	if err != nil {
		return dst, fmt.Errorf("%s: %w", m.name, err)
	}
	return b, nil
}

func (m *marshaler) decode(p any, src []byte) error {
	err := ErrNull
	if src != nil {
		if err = m.unmarshal(src, p); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", m.name, err)
}

// decodeFresh sets the pointer *p to the value in src. A null leaves it nil.
func (m *marshaler) decodeFresh(p any, src []byte) error {
	if src == nil {
		return nil
	}
	fresh := m.fresh()
	reflect.ValueOf(p).Elem().Set(reflect.ValueOf(fresh))
	return m.decode(fresh, src)
}

// pointee returns the element type of a pointer type, and any other type unchanged.
func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
