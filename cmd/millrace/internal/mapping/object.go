// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// An object is a CEL map that keeps the order of its fields. As in JSON, names are text: 1 and "1" are the same name.
// If two fields have the same name, the last one wins.
type object struct {
	fields []field
	digits digits         // decodes the fields that are still JSON text
	index  map[string]int // only for a large object; built on the first search
}

type field struct {
	name  []byte
	json  jsondoc.Value // nil: the field was computed
	value ref.Val       // nil: json is not decoded yet
}

func (f field) text() string { return string(f.name) }

// nameOf returns a key of a map as text.
func nameOf(key ref.Val) (string, bool) {
	switch key.(type) {
	case types.String, types.Int, types.Uint, types.Bool:
		return string(key.ConvertToType(types.StringType).(types.String)), true
	}
	return "", false
}

// asObject converts any map to an object. The maps that CEL's macros build have no order, so their fields are sorted.
func asObject(v ref.Val) (*object, bool) {
	if o, ok := v.(*object); ok {
		return o, true
	}
	m, ok := v.(traits.Mapper)
	if !ok {
		return nil, false
	}
	o := &object{}
	for it := m.Iterator(); it.HasNext() == types.True; {
		key := it.Next()
		name, ok := nameOf(key)
		if !ok {
			return nil, false
		}
		o.fields = append(o.fields, field{name: []byte(name), value: m.Get(key)})
	}
	slices.SortFunc(o.fields, func(a, b field) int { return bytes.Compare(a.name, b.name) })
	return o, true
}

func (o *object) at(i int) ref.Val {
	f := &o.fields[i]
	if f.value == nil {
		f.value = o.digits.decode(f.json)
	}
	return f.value
}

// search returns the index of the field with a name, or -1.
func (o *object) search(name string) int {
	const small = 64
	if len(o.fields) <= small {
		i := len(o.fields) - 1
		for i >= 0 && string(o.fields[i].name) != name {
			i--
		}
		return i
	}
	if o.index == nil {
		o.index = make(map[string]int, len(o.fields))
		for i, f := range o.fields {
			o.index[f.text()] = i + 1
		}
	}
	return o.index[name] - 1
}

func (o *object) names() []byte {
	var all [][]byte
	for _, f := range o.fields {
		all = append(all, f.name)
	}
	if len(all) == 0 {
		return []byte("no field")
	}
	return bytes.Join(all, []byte(", "))
}

func (o *object) merge(other *object) *object {
	both := &object{fields: slices.Grow(slices.Clone(o.fields), len(other.fields)), digits: o.digits}
	if both.digits == nil {
		both.digits = other.digits
	}
	for i, f := range o.fields {
		if j := other.search(f.text()); j >= 0 {
			both.fields[i] = other.fields[j]
		}
	}
	for _, f := range other.fields {
		if o.search(f.text()) < 0 {
			both.fields = append(both.fields, f)
		}
	}
	return both
}

// without returns m without the named fields. names is one name or a list of names.
func without(m, names ref.Val) ref.Val {
	o, ok := asObject(m)
	if !ok {
		return types.NewErr("without needs a map, not %s", typeOf(m))
	}
	list, isList := names.(traits.Lister)
	return &object{digits: o.digits, fields: slices.DeleteFunc(slices.Clone(o.fields), func(f field) bool {
		name := types.String(f.name)
		return isList && list.Contains(name) == types.True || name.Equal(names) == types.True
	})}
}

// Find implements [traits.Mapper], as do the methods below.
func (o *object) Find(key ref.Val) (ref.Val, bool) {
	if name, ok := nameOf(key); ok {
		if i := o.search(name); i >= 0 {
			return o.at(i), true
		}
	}
	return nil, false
}

func (o *object) Get(key ref.Val) ref.Val {
	if v, ok := o.Find(key); ok {
		return v
	}
	return types.NewErr("no such key: %v", key)
}

func (o *object) Contains(key ref.Val) ref.Val {
	_, ok := o.Find(key)
	return types.Bool(ok)
}

func (o *object) Iterator() traits.Iterator {
	names := make([]string, len(o.fields))
	for i, f := range o.fields {
		names[i] = f.text()
	}
	return types.NewStringList(types.DefaultTypeAdapter, names).Iterator()
}

func (o *object) Equal(v ref.Val) ref.Val {
	other, ok := asObject(v)
	if !ok || len(other.fields) != len(o.fields) {
		return types.False
	}
	for i, f := range o.fields {
		if j := other.search(f.text()); j < 0 || types.Equal(o.at(i), other.at(j)) != types.True {
			return types.False
		}
	}
	return types.True
}

func (o *object) ConvertToType(t ref.Type) ref.Val {
	switch t {
	case types.MapType:
		return o
	case types.TypeType:
		return types.MapType
	}
	return types.NewErr("a map can't become a %s", t.TypeName())
}

func (o *object) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("a map can't become a %v", t)
}

func (o *object) Size() ref.Val     { return types.Int(len(o.fields)) }
func (o *object) IsZeroValue() bool { return len(o.fields) == 0 }
func (o *object) Type() ref.Type    { return types.MapType }
func (o *object) Value() any        { return o }

// keepOrder makes a map literal yield an object. An empty literal stays a CEL map, because macros fill it in place.
func keepOrder(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	if c, ok := i.(interpreter.InterpretableConstructor); ok && c.Type() == types.MapType && len(c.InitVals()) > 0 {
		return &literal{c.ID(), c.InitVals()}, nil
	}
	return i, nil
}

// A literal is a map in an expression. It leaves out a field whose value is an absent optional.
type literal struct {
	id    int64
	parts []interpreter.InterpretableV2 // alternating keys and values
}

func (l *literal) ID() int64 { return l.id }

func (l *literal) Eval(vars interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(vars, l.Exec)
}

func (l *literal) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	fields := make([]field, 0, len(l.parts)/2)
	for pair := range slices.Chunk(l.parts, 2) {
		key := pair[0].Exec(frame)
		name, ok := nameOf(key)
		if !ok {
			return types.ValOrErr(key, "the name of a field can't be %s", typeOf(key))
		}
		value, ok := present(pair[1].Exec(frame))
		if err, failed := value.(*types.Err); failed {
			return types.NewErr("%s: %v", cmp.Or(name, `""`), err)
		}
		if ok {
			fields = append(slices.DeleteFunc(fields, func(f field) bool { return string(f.name) == name }), field{name: []byte(name), value: value})
		}
	}
	return &object{fields: fields}
}
