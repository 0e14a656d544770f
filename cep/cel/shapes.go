// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"sync"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/jsonfields"
	"github.com/millrace/millrace/internal/encoding/nullable"
)

// A shape is how CEL sees a Go type. Lists, maps and structs are views: they convert only the parts that an expression
// reads. CEL's own support for structs knows neither opt.V nor types with their own JSON, such as UUIDs and enums.
type shape struct {
	typ   *types.Type
	value func(reflect.Value) ref.Val
}

// shapes holds the shapes of an event type and of its parts. It is CEL's type provider, and the adapter of the views.
type shapes struct {
	*types.Registry // for Protobuf messages
	event           *shape
	structs         []*structType // those of the event type; complete once newShapes returns
	known           sync.Map      // of *shape, by reflect.Type
}

func newShapes(event reflect.Type) (_ *shapes, err error) {
	s := &shapes{}
	if s.Registry, err = types.NewProtoRegistry(types.JSONFieldNames(true)); err != nil {
		return nil, err
	}
	b := &builder{shapes: s, begun: map[reflect.Type]*shape{}}
	s.event = b.of(event)
	s.structs = b.structs
	for _, m := range b.messages {
		err = errors.Join(err, s.RegisterMessage(m))
	}
	return s, err
}

// of returns the shape of a type. It also serves the types that appear only at run time, in interfaces.
func (s *shapes) of(t reflect.Type) *shape {
	known, ok := s.known.Load(t)
	if !ok {
		known, _ = s.known.LoadOrStore(t, (&builder{shapes: s, begun: map[reflect.Type]*shape{}}).of(t))
	}
	return known.(*shape)
}

// NativeToValue implements [types.Adapter].
func (s *shapes) NativeToValue(v any) ref.Val {
	switch v := v.(type) {
	case nil:
		return types.NullValue
	case ref.Val:
		return v
	}
	return s.of(reflect.TypeOf(v)).value(reflect.ValueOf(v))
}

// A builder makes the shape of one type.
type builder struct {
	shapes   *shapes
	begun    map[reflect.Type]*shape // a type may contain itself
	structs  []*structType
	messages []proto.Message
}

func (b *builder) of(t reflect.Type) *shape {
	s, ok := b.begun[t]
	if !ok {
		s = &shape{typ: types.DynType}
		b.begun[t] = s
		*s = b.build(t)
	}
	return s
}

func (b *builder) build(t reflect.Type) shape {
	if s, ok := wellKnown[t]; ok {
		return s
	}
	all := b.shapes
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Interface:
		return shape{types.DynType, func(v reflect.Value) ref.Val { return all.NativeToValue(v.Interface()) }}
	case t.Kind() == reflect.Pointer && t.Implements(reflect.TypeFor[proto.Message]()):
		return b.message(reflect.New(t.Elem()).Interface().(proto.Message))
	case nullable.Present(t) != t:
		return b.nullable(t)
	case jsonfields.TypeOf(t) == jsonfields.String && (jsonfields.Marshals(t) || t.Kind() != reflect.String):
		return shape{types.StringType, all.fromJSON}
	case jsonfields.Marshals(t):
	case t.Kind() == reflect.String:
		return shape{types.StringType, func(v reflect.Value) ref.Val { return types.String(v.String()) }}
	case t.Kind() == reflect.Bool:
		return shape{types.BoolType, func(v reflect.Value) ref.Val { return types.Bool(v.Bool()) }}
	case zero.CanInt():
		return shape{types.IntType, func(v reflect.Value) ref.Val { return types.Int(v.Int()) }}
	case zero.CanUint() && t.Size() < 8:
		return shape{types.IntType, func(v reflect.Value) ref.Val { return types.Int(v.Uint()) }}
	case zero.CanUint():
		return shape{types.UintType, func(v reflect.Value) ref.Val { return types.Uint(v.Uint()) }}
	case t.Kind() == reflect.Float32: // 0.1 is 0.1 in its JSON, and 0.10000000149 as a float64
		return shape{types.DoubleType, func(v reflect.Value) ref.Val { return all.fromJSON(v).ConvertToType(types.DoubleType) }}
	case t.Kind() == reflect.Float64:
		return shape{types.DoubleType, func(v reflect.Value) ref.Val { return types.Double(v.Float()) }}
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return shape{types.NewListType(b.of(t.Elem()).typ), func(v reflect.Value) ref.Val { return types.NewDynamicList(all, v.Interface()) }}
	case t.Kind() == reflect.Map && t.Key().Kind() == reflect.String:
		return shape{types.NewMapType(types.StringType, b.of(t.Elem()).typ), func(v reflect.Value) ref.Val { return types.NewDynamicMap(all, v.Interface()) }}
	case t.Kind() == reflect.Struct:
		return b.object(t)
	}
	return shape{types.DynType, all.fromJSON}
}

// wellKnown has the types for which CEL has something better than their JSON.
var wellKnown = map[reflect.Type]shape{
	reflect.TypeFor[time.Time](): {types.TimestampType, func(v reflect.Value) ref.Val {
		return types.Timestamp{Time: v.Interface().(time.Time).UTC()}
	}},
	reflect.TypeFor[time.Duration](): {types.DurationType, func(v reflect.Value) ref.Val {
		return types.Duration{Duration: time.Duration(v.Int())}
	}},
	reflect.TypeFor[big.Rat](): {types.DoubleType, func(v reflect.Value) ref.Val {
		f, _ := new(v.Interface().(big.Rat)).Float64()
		return types.Double(f)
	}},
	reflect.TypeFor[json.Number](): {types.DynType, func(v reflect.Value) ref.Val {
		if n, err := json.Number(v.String()).Int64(); err == nil {
			return types.Int(n)
		}
		return types.String(cmp.Or(v.String(), "0")).ConvertToType(types.DoubleType)
	}},
}

// nullable returns the shape of a pointer or an opt.V. A value of any CEL type may be null.
func (b *builder) nullable(t reflect.Type) shape {
	present, isOpt := b.of(nullable.Present(t)), nullable.IsOpt(t)
	return shape{present.typ, func(v reflect.Value) ref.Val {
		switch {
		case isOpt && v.Field(1).Bool():
			return present.value(v.Field(0))
		case isOpt || v.IsNil():
			return types.NullValue
		}
		return present.value(v.Elem())
	}}
}

func (b *builder) message(empty proto.Message) shape {
	b.messages = append(b.messages, empty)
	registry := b.shapes.Registry
	return shape{types.NewObjectType(string(empty.ProtoReflect().Descriptor().FullName())), func(v reflect.Value) ref.Val {
		if v.IsNil() {
			return types.NullValue
		}
		return registry.NativeToValue(v.Interface())
	}}
}

// fromJSON converts a value by writing and reading its JSON.
func (s *shapes) fromJSON(v reflect.Value) ref.Val {
	pointer := reflect.New(v.Type()) // the method may have a pointer receiver
	pointer.Elem().Set(v)
	text, err := json.Marshal(pointer.Interface())
	var plain any
	if err == nil {
		in := json.NewDecoder(bytes.NewReader(text))
		in.UseNumber()
		err = in.Decode(&plain)
	}
	if err != nil {
		return types.WrapErr(err)
	}
	return s.NativeToValue(plain)
}
