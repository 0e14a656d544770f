// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/nullable"
)

// A marshaler encodes a type by methods that take a pointer to it: those of package encoding, or of Protobuf.
type marshaler struct {
	name      string
	marshal   func(dst []byte, p any) ([]byte, error)
	unmarshal func(src []byte, p any) error
	fresh     func() any // returns a pointer to a zero value; nil if the serde's type is no pointer
}

// marshaled returns the serde of T by its marshaler.
//
//go:noinline
func marshaled[T any](m *marshaler) Serde[T] {
	if m.fresh == nil {
		return Serde[T]{
			Name:   m.name,
			Append: func(dst []byte, v T) ([]byte, error) { return m.append(dst, &v) },
			Decode: func(src []byte) (v T, err error) {
				err = m.decode(src, &v)
				return v, err
			},
		}
	}
	return Serde[T]{
		Name:   m.name,
		IsNull: nullable.IsNull[T](),
		Append: func(dst []byte, v T) ([]byte, error) { return m.append(dst, v) },
		Decode: func(src []byte) (v T, err error) {
			p, err := m.decodeFresh(src)
			if p != nil {
				v = p.(T)
			}
			return v, err
		},
	}
}

func (m *marshaler) append(dst []byte, p any) ([]byte, error) {
	b, err := m.marshal(dst, p)
	if err != nil {
		return dst, fmt.Errorf("%s: %w", m.name, err)
	}
	return b, nil
}

func (m *marshaler) decode(src []byte, p any) error {
	err := ErrNull
	if src != nil {
		if err = m.unmarshal(src, p); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", m.name, err)
}

// decodeFresh returns a pointer to the value in src, or nil for a null.
func (m *marshaler) decodeFresh(src []byte) (any, error) {
	if src == nil {
		return nil, nil
	}
	p := m.fresh()
	if err := m.decode(src, p); err != nil {
		return nil, err
	}
	return p, nil
}

// pointee returns what t points to, or t itself.
func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
