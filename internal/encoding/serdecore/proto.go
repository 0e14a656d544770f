// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"

	"google.golang.org/protobuf/proto"
)

var messageType = reflect.TypeFor[proto.Message]()

// protobuf returns the marshaler for a pointer to a protobuf message, and nil for other types. A message cannot be a
// key, because protobuf guarantees equal bytes for equal messages only within one build of a program.
func protobuf(t reflect.Type, key bool) (*marshaler, error) {
	if t.Kind() != reflect.Pointer {
		if t.Kind() != reflect.Interface && reflect.PointerTo(t).Implements(messageType) {
			return nil, errNone(t, "a protobuf message must be a pointer: use *%v", t)
		}
		return nil, nil
	}
	if !t.Implements(messageType) {
		return nil, nil
	}
	if key {
		return nil, errNone(t, "protobuf is not canonical as a key")
	}
	if err := checkNotPromoted(t.Elem(), promotedProto); err != nil {
		return nil, errNone(t, "%v", err)
	}
	zero := reflect.New(t.Elem()).Interface().(proto.Message)
	messages := zero.ProtoReflect().Type()
	options := proto.MarshalOptions{Deterministic: true}
	return &marshaler{
		name:      "protobuf(" + string(messages.Descriptor().FullName()) + ")",
		marshal:   func(dst []byte, p any) ([]byte, error) { return options.MarshalAppend(dst, p.(proto.Message)) },
		unmarshal: func(src []byte, p any) error { return proto.Unmarshal(src, p.(proto.Message)) },
		fresh:     func() any { return messages.New().Interface() },
	}, nil
}
