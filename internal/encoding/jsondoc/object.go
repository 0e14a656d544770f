// SPDX-License-Identifier: Apache-2.0

package jsondoc

import "slices"

// A Field is a member of an object.
type Field struct {
	Name  []byte // without quotes and escapes
	Value Value
}

// An Object is fields in order. Its methods change it in place.
type Object []Field

// Get returns the last field of a name, or nil.
func (o Object) Get(name string) Value {
	for _, f := range slices.Backward(o) {
		if string(f.Name) == name {
			return f.Value
		}
	}
	return nil
}

// Set gives all fields of a name the value, or adds one at the end.
func (o Object) Set(name string, v Value) Object {
	found := false
	for i := range o {
		if string(o[i].Name) == name {
			o[i].Value, found = v, true
		}
	}
	if found {
		return o
	}
	return append(o, Field{[]byte(name), v})
}

// Delete removes all fields of a name.
func (o Object) Delete(name string) Object {
	return slices.DeleteFunc(o, func(f Field) bool { return string(f.Name) == name })
}

// Value returns o in new memory. An absent value is written as null.
func (o Object) Value() Value {
	size := len("{}")
	for _, f := range o {
		size += len(f.Name) + len(`"":,`) + max(len(f.Value), len(Null))
	}
	text := append(make([]byte, 0, size), '{')
	for i, f := range o {
		if i > 0 {
			text = append(text, ',')
		}
		text = f.Value.appendTo(append(AppendString(text, f.Name), ':'))
	}
	return append(text, '}')
}

// Array returns elements as an array in new memory.
func Array(elements []Value) Value {
	text := []byte{'['}
	for i, v := range elements {
		if i > 0 {
			text = append(text, ',')
		}
		text = v.appendTo(text)
	}
	return append(text, ']')
}

func (v Value) appendTo(dst []byte) []byte {
	if v == nil {
		v = Null
	}
	return append(dst, v...)
}
