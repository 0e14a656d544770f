// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// A codec encodes and decodes values of T with the Avro library.
type codec[T any] struct {
	own     *avro.Schema // the program's schema for T
	open    []timePlace  // time fields without a unit in their tag; they adopt the unit of another schema
	present reflect.Type // T without opt.V or pointer
	cells   sync.Pool    // of *cell[T], which hold the zero value
}

// A cell gives a value an address without an allocation per record.
type cell[T any] struct {
	v      T
	target any   // points to v, or to the Value of an opt.V
	ok     *bool // the OK of an opt.V, or a dummy
}

func newCodec[T any](own *avro.Schema) *codec[T] {
	t := reflect.TypeFor[T]()
	return &codec[T]{own: own, present: nullable.Present(t), cells: sync.Pool{New: func() any {
		c := &cell[T]{ok: new(bool)}
		c.target = &c.v
		if v := reflect.ValueOf(&c.v).Elem(); nullable.IsOpt(t) {
			c.target, c.ok = v.Field(0).Addr().Interface(), v.Field(1).Addr().Interface().(*bool)
		}
		return c
	}}}
}

func (c *codec[T]) release(cell *cell[T]) {
	var zero T
	cell.v = zero
	c.cells.Put(cell)
}

func (c *codec[T]) encoder(own *avro.Schema) schemaclient.Encoder[T] {
	return func(dst []byte, v T) ([]byte, error) {
		cell := c.cells.Get().(*cell[T])
		cell.v = v
		dst, err := own.AppendEncode(dst, cell.target)
		c.release(cell)
		return dst, err
	}
}

// adaptTo parses another schema, and returns it together with the program's schema adapted to its time units.
func (c *codec[T]) adaptTo(doc *schemaclient.Doc) (other, own *avro.Schema, err error) {
	if other, err = parse(doc); err == nil {
		own, err = withUnitsOf(c.own, c.open, other)
	}
	return other, own, err
}

func (c *codec[T]) reader(doc *schemaclient.Doc) (schemaclient.Decoder[T], error) {
	writer, own, err := c.adaptTo(doc)
	if err != nil {
		return nil, err
	}
	resolved, err := resolve(writer, own)
	return func(payload []byte) (v T, err error) {
		cell := c.cells.Get().(*cell[T])
		if err = decodeAll(resolved, payload, cell.target); err == nil {
			*cell.ok = true
			v = cell.v
		}
		c.release(cell)
		return v, err
	}, err
}

// writer returns an encoder for the schema doc. If doc differs from the program's schema, the encoder converts each
// value by Avro's rules of schema resolution.
func (c *codec[T]) writer(doc *schemaclient.Doc) (schemaclient.Encoder[T], error) {
	target, source, err := c.adaptTo(doc)
	encode := c.encoder(source)
	if err != nil || shapeOf(target) == shapeOf(source) {
		return encode, err
	}
	resolved, err := resolve(source, target)
	return func(dst []byte, v T) ([]byte, error) {
		own, err := encode(dst, v)
		if err != nil {
			return dst, err
		}
		var converted any
		if _, err := resolved.Decode(own[len(dst):], &converted, avro.TaggedUnions()); err != nil {
			return dst, err
		}
		return target.AppendEncode(own[:len(dst)], converted)
	}, err
}

func resolve(writer, reader *avro.Schema) (*avro.Schema, error) {
	resolved, err := avro.Resolve(writer, reader)
	if e, ok := errors.AsType[*avro.CompatibilityError](err); ok && e.WriterType == "" { // the library's message would name an empty type
		return nil, fmt.Errorf("field %q: %s", e.Path, e.Detail)
	}
	if err != nil {
		return nil, err
	}
	return resolved, checkUnits(writer.Root(), reader.Root())
}

func decodeAll(s *avro.Schema, payload []byte, target any) error {
	rest, err := s.Decode(payload, target)
	if err == nil && len(rest) > 0 {
		return fmt.Errorf("%d bytes follow the value", len(rest))
	}
	return err
}
