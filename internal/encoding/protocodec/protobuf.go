// SPDX-License-Identifier: Apache-2.0

// Package protocodec implements package serde/protobuf. It also converts data of any schema to and from JSON, for
// connectors and commands.
package protocodec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
)

// Format returns the encoding of T with the given options.
func Format[T proto.Message](o *schemaclient.Options) (f schemaclient.Format[T], err error) {
	if o.Given != nil || o.Name != "" {
		return f, errors.New("schema.Text and schema.Name do not apply to Protobuf: the message type defines both")
	}
	if t := reflect.TypeFor[T](); t.Kind() != reflect.Pointer || t == reflect.TypeFor[*dynamicpb.Message]() {
		return f, errors.New("want a pointer to a generated message")
	}
	var none T
	c := codec[T]{own: none.ProtoReflect().Descriptor()}
	if c.plain, err = serde.For[T](); err != nil {
		return f, err
	}
	doc, err := docOf(c.own.ParentFile(), map[string]*schemaclient.Doc{})
	return schemaclient.Format[T]{
		Record: string(c.own.FullName()), Own: doc, IsNull: c.plain.IsNull, Plain: c.plain,
		Reader: c.reader, Writer: c.writer, Shape: c.shape,
	}, err
}

type codec[T any] struct {
	own   protoreflect.MessageDescriptor
	plain serde.Serde[T]
}

// find returns the message in a schema that has the same name as the program's message, ignoring the package.
func (c codec[T]) find(doc *schemaclient.Doc) (protoreflect.MessageDescriptor, error) {
	file, _, err := parse(doc)
	if err != nil {
		return nil, err
	}
	m := sameName(file, c.own)
	if m == nil {
		return nil, fmt.Errorf("it has no message %s", c.own.FullName())
	}
	return m, checkFields(m, c.own, map[[2]protoreflect.FullName]bool{})
}

func (c codec[T]) reader(doc *schemaclient.Doc) (schemaclient.Decoder[T], error) {
	want, err := c.find(doc)
	if err != nil {
		return nil, err
	}
	usual := appendIndexes(nil, want)
	return func(payload []byte) (v T, err error) {
		rest, ok := bytes.CutPrefix(payload, usual)
		if !ok {
			var m protoreflect.MessageDescriptor
			if m, rest, err = readIndexes(payload, want.ParentFile()); err != nil {
				return v, err
			}
			if m != want {
				return v, fmt.Errorf("the record is a %s", m.FullName())
			}
		}
		return c.plain.Decode(rest)
	}, nil
}

func (c codec[T]) writer(doc *schemaclient.Doc) (schemaclient.Encoder[T], error) {
	m, err := c.find(doc)
	if err != nil {
		return nil, err
	}
	indexes := appendIndexes(nil, m)
	return func(dst []byte, v T) ([]byte, error) { return c.plain.Append(append(dst, indexes...), v) }, nil
}

func (c codec[T]) shape(doc *schemaclient.Doc) string {
	m, err := c.find(doc)
	if err != nil {
		return ""
	}
	return string(appendShape(nil, m, map[protoreflect.FullName]bool{}))
}

// JSON returns a function that converts the data of a schema to JSON.
func JSON(doc *schemaclient.Doc) (schemaclient.Decoder[[]byte], error) {
	file, files, err := parse(doc)
	marshal := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: dynamicpb.NewTypes(files)}
	return func(payload []byte) ([]byte, error) {
		of, rest, err := readIndexes(payload, file)
		if err != nil {
			return nil, err
		}
		m := dynamicpb.NewMessage(of)
		if err := proto.Unmarshal(rest, m); err != nil {
			return nil, err
		}
		return marshal.Marshal(m)
	}, err
}
