// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/serde"
)

// A Type describes a Go type to a [Core] and to the DSL, without a type parameter.
type Type struct {
	serdecore.Type
	slab, cells *slab.Type // of the values, and of their cells
}

// TypeOf returns the Type of T.
func TypeOf[T any]() *Type {
	return &Type{serdecore.TypeOf[T](), slab.TypeOf[T](), slab.TypeOf[Cell[T]]()}
}

// A Codec is a serde in the form that a [Core] uses.
type Codec struct {
	*Type
	name   string
	serde  *serdecore.Untyped
	decode func(p any, src []byte) error // the result does not point into src
	plain  bool                          // values are encoded verbatim
	length func(slab.Ref) int            // returns the memory that a value points to; nil if that is costly
}

// Codec returns the Codec of a serde of t.
func (t *Type) Codec(s serdecore.Untyped) Codec {
	c := Codec{Type: t, name: s.Name, serde: &s, decode: rawbytes.Guarded(s), plain: s.Traits().AppendsVerbatim}
	if slab.IsText(t.Reflect()) {
		c.length = textLength
	}
	return c
}

// CodecOf returns the Codec of s.
func CodecOf[T any](s serde.Serde[T]) Codec { return TypeOf[T]().Codec(serdeconv.Erase(s)) }

// Suffix returns the Suffix of the serde.
func (c Codec) Suffix() int { return c.serde.Suffix }

// has reports whether the store's keys and values are of these types.
func (s *core) has(key, value reflect.Type) bool {
	return s.keys.Reflect() == key && s.values.Reflect() == value
}

func textLength(v slab.Ref) int { return len(*slab.As[string](v)) }

func (c *Codec) append(dst []byte, v slab.Ref) ([]byte, error) {
	return c.serde.Append(dst, c.slab.Pointer(v))
}

func (c *Codec) isNull(v slab.Ref) bool {
	return c.serde.Nullable() && c.serde.IsNull(c.slab.Pointer(v))
}

// decodeBody decodes a stored body, which is a timestamp and a value. It writes the value to v.
func (c *Codec) decodeBody(v slab.Ref, body []byte) (timestamp int64, err error) {
	if len(body) < stampLen {
		return 0, fmt.Errorf("value of %d bytes: %w", len(body), ErrDamaged)
	}
	if err := c.decode(c.slab.Pointer(v), body[stampLen:]); err != nil {
		return 0, valueError(err)
	}
	return int64(binary.BigEndian.Uint64(body)), nil
}

// decodeAlike reports whether two encodings decode to equal values. It also returns true if either cannot be decoded.
func (c *Codec) decodeAlike(a, b []byte) bool {
	x, y := c.New(), c.New()
	return c.decode(x, a) != nil || c.decode(y, b) != nil || reflect.DeepEqual(x, y)
}

// order determines how the order of keys relates to the order of their encodings.
func (c *Codec) order() keyorder.Encoding {
	if c.serde.Link() != nil { // encoding a sample key would contact the registry
		return keyorder.Of(c.name, c.Reflect(), c.serde.Suffix, nil)
	}
	return keyorder.Of(c.name, c.Reflect(), c.serde.Suffix, func(key any) ([]byte, error) {
		p := reflect.New(c.Reflect())
		p.Elem().Set(reflect.ValueOf(key))
		return c.serde.Append(nil, p.Interface())
	})
}

// Texts implements [Readable].
func (s *core) Texts() (keys, values serdecore.Text) {
	return s.keys.serde.Text(), s.values.serde.Text()
}

// SameValue implements [Readable].
func (s *core) SameValue(a, b []byte) bool {
	x, y := s.values.New(), s.values.New()
	return s.values.decode(x, a) == nil && s.values.decode(y, b) == nil && reflect.DeepEqual(x, y)
}

// CheckRow checks that the store can use a row that another program has encoded. Key and value must decode, and the key
// must encode to the same bytes again. Pass the key without its window or session. CheckRow is safe for concurrent use.
func (s *core) CheckRow(key, value []byte) error {
	decoded := s.keys.New()
	if err := s.decodeRow(decoded, s.values.New(), key, value); err != nil {
		return err
	}
	again, err := s.keys.serde.Encode(decoded)
	if err == nil && !bytes.Equal(again, key) {
		err = fmt.Errorf("%s writes the key %.100q as %.100q, so the row would not be found", s.keys.name, key, again)
	}
	return err
}

func valueError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("decode value: %w", err)
}
