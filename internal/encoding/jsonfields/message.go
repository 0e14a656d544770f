// SPDX-License-Identifier: Apache-2.0

package jsonfields

import (
	"encoding/json/jsontext"
	"reflect"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// messageOf returns the descriptor of a pointer to a protobuf message, or nil for another type.
func messageOf(t reflect.Type) protoreflect.MessageDescriptor {
	if t.Kind() != reflect.Pointer {
		return nil
	}
	if m, ok := reflect.TypeAssert[proto.Message](reflect.New(t.Elem())); ok {
		if d := m.ProtoReflect().Descriptor(); d != nil {
			return d
		}
	}
	return nil
}

// ofMessage returns the fields that protojson writes for a message.
func ofMessage(m protoreflect.MessageDescriptor) (fields []Field) {
	if m.FullName().Parent() == "google.protobuf" { // these have formats of their own
		return nil
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		field := Field{Name: f.JSONName(), Type: typeOfField(f)}
		switch {
		case f.HasPresence() || field.Type == JSON:
		case f.Enum() != nil:
			field.Default = jsontext.Value(strconv.Quote(string(f.Enum().Values().Get(0).Name())))
		default:
			field.Default = field.Type.zero()
		}
		fields = append(fields, field)
	}
	return fields
}

func typeOfField(f protoreflect.FieldDescriptor) Type {
	if f.Cardinality() == protoreflect.Repeated {
		return JSON
	}
	switch f.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.EnumKind:
		return String
	case protoreflect.BoolKind:
		return Boolean
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return Number
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return Unsigned
	case protoreflect.MessageKind, protoreflect.GroupKind:
		if f.Message().FullName() == "google.protobuf.Timestamp" {
			return Time
		}
		return JSON
	default:
		return Integer
	}
}
