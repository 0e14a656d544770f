// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/millrace/millrace/internal/encoding/jsonfields"
)

// matchType is the type of the variable match. It has a field of every name.
var matchType = types.NewObjectType("cep.Match")

// stages is the value of the variable match. It returns the events of a stage.
type stages func(name string) any

// A structType is a Go struct with the fields of its JSON.
type structType struct {
	typ    *types.Type
	names  []string
	fields map[string]field
}

type field struct {
	*shape
	index []int
}

func (b *builder) object(t reflect.Type) shape {
	name := cmp.Or(t.Name(), "struct")
	for slices.ContainsFunc(b.structs, func(other *structType) bool { return other.typ.TypeName() == "go."+name }) {
		name += "_"
	}
	st := &structType{typ: types.NewObjectType("go." + name), fields: map[string]field{}}
	b.begun[t].typ, b.structs = st.typ, append(b.structs, st)
	for _, m := range jsonfields.Members(t) {
		st.names, st.fields[m.Name] = append(st.names, m.Name), field{b.of(t.FieldByIndex(m.Index).Type), m.Index}
	}
	return shape{st.typ, func(v reflect.Value) ref.Val { return &object{st, v} }}
}

// FindStructType implements [types.Provider].
func (s *shapes) FindStructType(name string) (*types.Type, bool) {
	if name == matchType.TypeName() || s.findStruct(name) != nil {
		return types.NewTypeTypeWithParam(types.NewObjectType(name)), true
	}
	return s.Registry.FindStructType(name)
}

// FindStructFieldType implements [types.Provider].
func (s *shapes) FindStructFieldType(name, fieldName string) (*types.FieldType, bool) {
	if name == matchType.TypeName() {
		return &types.FieldType{
			Type:    types.NewListType(s.event.typ),
			GetFrom: func(match any) (any, error) { return match.(stages)(fieldName), nil },
			IsSet:   func(match any) bool { return *sizeOf(match.(stages)(fieldName).(ref.Val)) > 0 },
		}, true
	}
	st := s.findStruct(name)
	if st == nil {
		return s.Registry.FindStructFieldType(name, fieldName)
	}
	f, ok := st.fields[fieldName]
	if !ok {
		return nil, false
	}
	return &types.FieldType{Type: f.typ}, true
}

func (s *shapes) findStruct(name string) *structType {
	if i := slices.IndexFunc(s.structs, func(st *structType) bool { return st.typ.TypeName() == name }); i >= 0 {
		return s.structs[i]
	}
	return nil
}

// describe lists the fields of the event and of its structs.
func (s *shapes) describe() string {
	var all []string
	if names, ok := s.FindStructFieldNames(s.event.typ.TypeName()); ok { // a message
		all = append(all, s.event.typ.TypeName()+" has "+strings.Join(slices.Sorted(slices.Values(names)), ", "))
	}
	for _, st := range s.structs {
		all = append(all, strings.TrimPrefix(st.typ.TypeName(), "go.")+" has "+strings.Join(st.names, ", "))
	}
	return strings.Join(all, "; ")
}

// An object is a view of a struct. It implements [ref.Val], and the traits to read and to test a field.
type object struct {
	of *structType
	v  reflect.Value
}

// field returns a field of the struct. Its value is invalid if it belongs to an embedded struct that is nil.
func (o *object) field(name ref.Val) (f field, v reflect.Value, ok bool) {
	text, _ := name.(types.String)
	if f, ok = o.of.fields[string(text)]; ok {
		v, _ = o.v.FieldByIndexErr(f.index)
	}
	return f, v, ok
}

func (o *object) Get(name ref.Val) ref.Val {
	switch f, v, ok := o.field(name); {
	case !ok:
		return types.NewErr("no such field: %v", name)
	case !v.IsValid():
		return types.NullValue
	default:
		return f.value(v)
	}
}

func (o *object) IsSet(name ref.Val) ref.Val {
	_, v, _ := o.field(name)
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map { // a store may turn an empty one into nil
		return types.Bool(v.Len() > 0)
	}
	return types.Bool(v.IsValid() && !v.IsZero())
}

func (o *object) Equal(v ref.Val) ref.Val {
	other, ok := v.(*object)
	return types.Bool(ok && o.v.Type() == other.v.Type() && !slices.ContainsFunc(o.of.names, func(name string) bool {
		return types.Equal(o.Get(types.String(name)), other.Get(types.String(name))) != types.True
	}))
}

func (o *object) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("cannot convert %s to %s", o.of.typ, t)
}

func (o *object) ConvertToType(t ref.Type) ref.Val {
	if t == types.TypeType {
		return o.of.typ
	}
	return types.NewErr("cannot convert %s to %s", o.of.typ, t.TypeName())
}

func (o *object) Type() ref.Type { return o.of.typ }
func (o *object) Value() any     { return o }
