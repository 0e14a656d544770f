// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"
	"strings"
	"sync"
	"unsafe"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// An Untyped is a serde without its type parameter, so that the code that uses it is not compiled for each type in a
// program. Its methods take values as pointers: a *T in an any.
type Untyped struct {
	Name   string
	Suffix int
	Err    error
	Type   Type // nil in the zero Untyped, which is not valid

	append, decode, isNull any // the functions of the Serde, or nil
	funcs                  funcs
	Extras
}

// Extras are the parts of a serde that only this package reads and sets.
type Extras struct {
	linked  *linked  // nil: the serde has no schema registry
	upgrade *upgrade // nil: the type has no earlier versions
	twin    *twin    // nil: stores and topics get the same bytes
	codec   *codec   // nil: the functions do not wrap a codec
}

// Erase returns s without its type parameter. s must be a [Serde] or a serde.Serde for the type t. For any other value,
// Erase returns a serde that is not valid.
func Erase(t Type, s any) Untyped {
	if !isSerdeOf(t.Reflect(), reflect.TypeOf(s)) {
		return Untyped{Type: t}
	}
	p := reflect.New(reflect.TypeOf(s))
	p.Elem().Set(reflect.ValueOf(s))
	typed := t.newSerde()
	Convert(typed, p.Interface().(Pointer))
	return eraseAt(t, reflect.ValueOf(typed).UnsafePointer())
}

// isSerdeOf reports whether the type s is Serde[T] or serde.Serde[T]. The first argument is T.
func isSerdeOf(value, s reflect.Type) bool {
	if s == nil || s.Kind() != reflect.Struct || !strings.HasPrefix(s.Name(), "Serde[") {
		return false
	}
	decode, ok := s.FieldByName("Decode")
	return ok && len(decode.Index) == 1 && reflect.PointerTo(s).Implements(reflect.TypeFor[Pointer]()) && decode.Type.Out(0) == value
}

// eraseAt is like [Erase], but s points to the Serde. Its type argument need only have the memory layout of t.
func eraseAt(t Type, s unsafe.Pointer) Untyped {
	u := &Untyped{Type: t}
	t.erase(u, s)
	return *u
}

// Restore undoes [Erase].
func Restore[T any](u Untyped) Serde[T] {
	s := Serde[T]{Name: u.Name, Suffix: u.Suffix, Err: u.Err, Extras: u.Extras}
	s.Append, _ = u.append.(func([]byte, T) ([]byte, error))
	s.Decode, _ = u.decode.(func([]byte) (T, error))
	s.IsNull, _ = u.isNull.(func(T) bool)
	return s
}

// Valid is serde.Serde.Valid.
func (u Untyped) Valid() bool { return u.Name != "" && u.append != nil && u.decode != nil }

// Nullable is serde.Serde.Nullable.
func (u Untyped) Nullable() bool { return u.isNull != nil }

// IsNull reports whether *p is the null of its type. It is false if the type has none.
func (u *Untyped) IsNull(p any) bool { return u.isNull != nil && u.Type.isNull(u.isNull, p) }

// Append appends the bytes of *p, which is not null.
func (u *Untyped) Append(dst []byte, p any) ([]byte, error) { return u.Type.append(u.append, dst, p) }

// Encode is serde.Serde.Encode.
func (u *Untyped) Encode(p any) ([]byte, error) {
	if u.IsNull(p) {
		return nil, nil
	}
	return u.Append([]byte{}, p)
}

// Decode decodes src into *p. After an error, *p is zero.
func (u *Untyped) Decode(p any, src []byte) (err error) {
	if c := u.ownCodec(); c != nil && !c.keeps { // decoding in place saves a copy
		u.Type.Clear(p)
		err = c.decode(p, src)
	} else {
		err = u.Type.decode(u.decode, p, src)
	}
	if err != nil {
		u.Type.Clear(p)
	}
	return err
}

// ownCodec returns the codec that the functions were made from, or nil.
func (u *Untyped) ownCodec() *codec {
	if u.codec == nil || u.codec.funcs != u.funcs {
		return nil
	}
	return u.codec
}

// A codec encodes values through pointers, as the formats that work by reflection do.
type codec struct {
	append func(dst []byte, p any) ([]byte, error) // may change *p, which is a copy
	decode func(p any, src []byte) error           // *p must be zero
	keeps  bool                                    // decode may retain p

	funcs  funcs      // the serde functions that wrap this codec
	places *sync.Pool // pool of *T; passing the address of a local variable would allocate for each record
}

// serde returns a serde for t that wraps c. It is nullable if t is a pointer or an opt.V.
func (c codec) serde(t Type, name string) Untyped {
	c.places = &sync.Pool{New: t.New}
	u := Erase(t, t.adapt(&c, nullable.TestOf(t.Reflect())))
	u.Name, u.codec, c.funcs = name, &c, u.funcs
	return u
}

// A Type describes a Go type to code that has no type parameters.
type Type interface {
	// Reflect returns the type.
	Reflect() reflect.Type
	// New returns a pointer to a zero value.
	New() any
	// Copy is *dst = *src.
	Copy(dst, src any)
	// Clear sets *p to zero.
	Clear(p any)

	// These call a function of a Serde.
	append(f any, dst []byte, p any) ([]byte, error)
	decode(f, p any, src []byte) error
	isNull(f, p any) bool

	newSerde() Pointer
	// erase fills in u from the Serde that s points to.
	erase(u *Untyped, s unsafe.Pointer)
	// adapt returns a Serde without a name that calls c.
	adapt(c *codec, null nullable.Test) any
}

// TypeOf returns the Type of T.
func TypeOf[T any]() Type { return (*typeOf[T])(nil) }

type typeOf[T any] struct{}

func (*typeOf[T]) Reflect() reflect.Type { return reflect.TypeFor[T]() }
func (*typeOf[T]) New() any              { return new(T) }
func (*typeOf[T]) Copy(dst, src any)     { *dst.(*T) = *src.(*T) }
func (*typeOf[T]) Clear(p any)           { *p.(*T) = *new(T) }

func (*typeOf[T]) append(f any, dst []byte, p any) ([]byte, error) {
	return f.(func([]byte, T) ([]byte, error))(dst, *p.(*T))
}

func (*typeOf[T]) decode(f, p any, src []byte) (err error) {
	*p.(*T), err = f.(func([]byte) (T, error))(src)
	return err
}

func (*typeOf[T]) isNull(f, p any) bool { return f.(func(T) bool)(*p.(*T)) }

func (*typeOf[T]) newSerde() Pointer { return new(Serde[T]) }

func (*typeOf[T]) erase(u *Untyped, s unsafe.Pointer) {
	typed := (*Serde[T])(s)
	u.Name, u.Suffix, u.Err, u.funcs, u.Extras = typed.Name, typed.Suffix, typed.Err, funcsOf(typed), typed.Extras
	u.append, u.decode, u.isNull = unlessNil(typed.Append), unlessNil(typed.Decode), unlessNil(typed.IsNull)
}

// unlessNil turns a nil function into a nil interface, and returns other functions unchanged.
func unlessNil(f any) any {
	if reflect.ValueOf(f).IsNil() {
		return nil
	}
	return f
}

func (*typeOf[T]) adapt(c *codec, null nullable.Test) any {
	s := Serde[T]{
		Append: func(dst []byte, v T) ([]byte, error) {
			p := c.places.Get().(*T)
			*p = v
			dst, err := c.append(dst, p)
			*p = *new(T)
			c.places.Put(p)
			return dst, err
		},
		Decode: func(src []byte) (v T, err error) {
			p := c.places.Get().(*T)
			if err = c.decode(p, src); err == nil {
				v = *p
			}
			if !c.keeps {
				*p = *new(T)
				c.places.Put(p)
			}
			return v, err
		},
	}
	if null.Applies() {
		s.IsNull = func(v T) bool { return null.Of(&v) }
	}
	return s
}
