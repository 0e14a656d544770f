// SPDX-License-Identifier: Apache-2.0

package protocodec

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// Rows is like [JSON], but writes 64-bit integers as numbers instead of strings. Connectors use it.
func Rows(doc *schemaclient.Doc) (schemaclient.Decoder[[]byte], error) {
	toJSON, err := JSON(doc)
	if err != nil {
		return nil, err
	}
	file, _, err := parse(doc)
	return func(payload []byte) ([]byte, error) {
		text, err := toJSON(payload)
		if err != nil {
			return nil, err
		}
		of, _, err := readIndexes(payload, file)
		return unquoteMessage(of, jsondoc.Of(text)), err
	}, err
}

// unquoteMessage removes the quotes around the 64-bit integers in v, and the random spaces that protojson inserts.
func unquoteMessage(m protoreflect.MessageDescriptor, v jsondoc.Value) jsondoc.Value {
	switch name := m.FullName(); {
	case name == "google.protobuf.Int64Value" || name == "google.protobuf.UInt64Value":
		return v.Text()
	case name.Parent() == "google.protobuf": // well-known types have special JSON mappings
		return v
	}
	o := v.Fields(nil)
	for i, f := range o {
		if field := m.Fields().ByTextName(string(f.Name)); field != nil {
			o[i].Value = unquoteField(field, f.Value)
		}
	}
	return o.Value()
}

func unquoteField(f protoreflect.FieldDescriptor, v jsondoc.Value) jsondoc.Value {
	switch {
	case f.IsMap():
		o := v.Fields(nil)
		for i := range o {
			o[i].Value = unquote(f.MapValue(), o[i].Value)
		}
		return o.Value()
	case f.IsList():
		elements := v.Elements()
		for i := range elements {
			elements[i] = unquote(f, elements[i])
		}
		return jsondoc.Array(elements)
	}
	return unquote(f, v)
}

func unquote(f protoreflect.FieldDescriptor, v jsondoc.Value) jsondoc.Value {
	switch f.Kind() {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return v.Text()
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return unquoteMessage(f.Message(), v)
	default:
		return v
	}
}

// FromRows returns the reverse of [Rows]. The argument message is the full name of a message in the schema, or "" for
// the first one. The encoder rejects a field that the message lacks.
func FromRows(doc *schemaclient.Doc, message string) (schemaclient.Encoder[[]byte], error) {
	file, files, err := parse(doc)
	if err != nil {
		return nil, err
	}
	if message == "" && file.Messages().Len() > 0 {
		message = string(file.Messages().Get(0).FullName())
	}
	found, _ := files.FindDescriptorByName(protoreflect.FullName(message)) // nil if it is missing
	of, ok := found.(protoreflect.MessageDescriptor)
	if !ok || of.ParentFile() != file {
		return nil, fmt.Errorf("the schema has no message with the full name %q", message)
	}
	indexes, read := appendIndexes(nil, of), protojson.UnmarshalOptions{Resolver: dynamicpb.NewTypes(files)}
	return func(dst, text []byte) ([]byte, error) {
		m := dynamicpb.NewMessage(of)
		if err := read.Unmarshal(text, m); err != nil {
			return dst, err
		}
		return proto.MarshalOptions{Deterministic: true}.MarshalAppend(append(dst, indexes...), m)
	}, nil
}
