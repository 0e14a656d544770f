// SPDX-License-Identifier: Apache-2.0

// Package protobuf reads and writes Protobuf through a schema registry.
//
// The type is a pointer to a generated message, and nil is a tombstone. The schema is the message's file. Each file
// that it imports is registered under its path, except those of Google and Confluent that registries know. Fields of
// newer writers stay in the message as unknown fields.
package protobuf

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// Topic returns the topic of that name with values in Protobuf. Its keys are those of [topic.Of], or any with
// [topic.NoKey]. For keys in Protobuf, add .Keys(protobuf.Serde[K](registry)).
func Topic[K any, V proto.Message](registry *schema.Registry, name string, options ...schema.Option) topic.Topic[K, V] {
	return topic.At[K, V](schemabinding.Place{Topic: name}).Values(Serde[V](registry, options...))
}

// Serde returns the serde of T for the keys or values of a topic or a store, from which it learns its subject. If T
// or the options are wrong, its Err says why.
func Serde[T proto.Message](registry *schema.Registry, options ...schema.Option) serde.Serde[T] {
	return schemaclient.Serde("protobuf", (*schemaclient.Client)(registry), schemaclient.Gather(options), format[T])
}

func format[T proto.Message](o *schemaclient.Options) (f schemaclient.Format[T], err error) {
	if o.Given != nil || o.Name != "" {
		return f, errors.New("schema.Text and schema.Name are not for Protobuf: the message has both")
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

// find returns the message of a schema that has the name of the program's, whatever its package.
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

// JSON returns a function that converts the data of a schema to JSON. It is for the commands of this module.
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
