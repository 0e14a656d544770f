// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/keyorder"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state/internal/slab"
)

// A Codec is a serde as a [Core] uses it, without its type parameter. It is for the packages of this module.
type Codec struct {
	name        string
	suffix      int
	of          reflect.Type
	slab, cells *slab.Type // of the values, and of their cells
	funcs       codecFuncs
	source      interface{ Text() serde.Text } // the serde

	nullable bool
	linked   bool               // encoding a value may call a schema registry
	plain    bool               // a value is its own encoding
	length   func(slab.Ref) int // memory of a value outside its cell, if that is cheap to compute; else nil
}

type codecFuncs interface {
	append(dst []byte, v slab.Ref) ([]byte, error)
	decode(v slab.Ref, src []byte) error // an error leaves v as it was
	isNull(v slab.Ref) bool
}

// typedCodec implements codecFuncs.
type typedCodec[T any] struct{ serde serde.Serde[T] }

func (c *typedCodec[T]) append(dst []byte, v slab.Ref) ([]byte, error) {
	return c.serde.Append(dst, *slab.As[T](v))
}

func (c *typedCodec[T]) decode(v slab.Ref, src []byte) error {
	decoded, err := c.serde.Decode(src)
	if err == nil {
		*slab.As[T](v) = decoded
	}
	return err
}

func (c *typedCodec[T]) isNull(v slab.Ref) bool { return c.serde.IsNull(*slab.As[T](v)) }

// CodecOf returns the Codec of s. It is for the packages of this module.
func CodecOf[T any](s serde.Serde[T]) Codec {
	typed := &typedCodec[T]{verbatim.Guarded(s)}
	c := Codec{
		name: s.Name, suffix: s.Suffix, of: reflect.TypeFor[T](), slab: slab.TypeOf[T](), cells: slab.TypeOf[Cell[T]](),
		funcs: typed, source: &typed.serde, nullable: s.IsNull != nil, linked: serde.LinkOf(s) != nil, plain: verbatim.Encodes(s),
	}
	if slab.IsText(c.of) {
		c.length = textLength
	}
	return c
}

// serdeIn returns the serde of a codec, or nil if that is of another type than T.
func serdeIn[T any](c *Codec) *serde.Serde[T] {
	s, _ := c.source.(*serde.Serde[T])
	return s
}

func textLength(v slab.Ref) int { return len(*slab.As[string](v)) }

// Suffix is that of the serde.
func (c *Codec) Suffix() int { return c.suffix }

func (c *Codec) append(dst []byte, v slab.Ref) ([]byte, error) { return c.funcs.append(dst, v) }

func (c *Codec) isNull(v slab.Ref) bool { return c.nullable && c.funcs.isNull(v) }

// decodeBody decodes an entry of a base: the value into v, and the timestamp.
func (c *Codec) decodeBody(v slab.Ref, body []byte) (timestamp int64, err error) {
	if len(body) < stampLen {
		return 0, fmt.Errorf("value of %d bytes: %w", len(body), ErrDamaged)
	}
	if err := c.funcs.decode(v, body[stampLen:]); err != nil {
		return 0, valueError(err)
	}
	return int64(binary.BigEndian.Uint64(body)), nil
}

// decodeAlike reports whether two encodings are those of equal values, or cannot be decoded.
func (c *Codec) decodeAlike(a, b []byte) bool {
	x, y := reflect.New(c.of), reflect.New(c.of)
	return c.funcs.decode(slab.RefOf(x), a) != nil || c.funcs.decode(slab.RefOf(y), b) != nil || reflect.DeepEqual(x.Interface(), y.Interface())
}

// order examines how the order of keys relates to that of their encodings.
func (c *Codec) order() keyorder.Encoding {
	if c.linked {
		return keyorder.Of(c.name, c.of, c.suffix, nil)
	}
	return keyorder.Of(c.name, c.of, c.suffix, func(key any) ([]byte, error) {
		p := reflect.New(c.of)
		p.Elem().Set(reflect.ValueOf(key))
		return c.append(nil, slab.RefOf(p))
	})
}

// Texts implements [Readable].
func (s *core) Texts() (keys, values serde.Text) { return s.keys.source.Text(), s.values.source.Text() }

// CheckRow returns why the store could not use a row that another program has encoded: key or value cannot be decoded,
// or the store would look for the key under other bytes. The key is without its window or session. Any goroutine may call it.
func (s *core) CheckRow(key, value []byte) error {
	decoded := s.keys.slab.New()
	if err := s.keys.funcs.decode(decoded, key); err != nil {
		return keyError(key, err)
	}
	if value != nil {
		if err := s.values.funcs.decode(s.values.slab.New(), value); err != nil {
			return valueError(err)
		}
	}
	var again []byte
	var err error
	if !s.keys.isNull(decoded) {
		again, err = s.keys.append(nil, decoded)
	}
	if err == nil && !bytes.Equal(again, key) {
		err = fmt.Errorf("%s writes the key %.100q as %.100q, so the row would not be found", s.keys.name, key, again)
	}
	return err
}

func keyError(key []byte, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("decode key %x: %w", key, err)
}

func valueError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("decode value: %w", err)
}
